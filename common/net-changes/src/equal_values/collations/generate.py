#!/usr/bin/env python3
"""Lists the characters that a collation takes for others, from the weights of a MySQL server.

    generate.py COLLATION mysql -h HOST -u USER > COLLATION.txt

Each line has a code point, and then those that it equals: none if it is ignored. In a range
FIRST-LAST, the last of these rises with each character. A number above 10FFFF stands for a weight
that no character has alone.
"""

import re
import subprocess
import sys


def read_weights(collation, client):
    """Returns the weights of each character of the collation's character set."""
    charset = collation.split("_")[0]
    # TiDB's table for 0900_ai_ci ends here. Later characters equal only themselves.
    last = 0x2CEA0 if "0900" in collation or charset == "gb18030" else 0xFFFF
    query = f"""
        SET cte_max_recursion_depth = {last + 1};
        WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {last})
        SELECT i,
            HEX(WEIGHT_STRING(CONVERT(CHAR(i USING utf32) USING {charset}) COLLATE {collation}))
        FROM n WHERE i NOT BETWEEN 0xD800 AND 0xDFFF"""
    # In Unicode's collations, FBxx begins a weight of two words.
    is_unicode = "unicode" in collation or "0900" in collation
    one_weight = re.compile("FB.{6}|.{4}" if is_unicode else ".+")
    weights = {}
    for line in subprocess.check_output([*client, "-Ne", query], text=True).splitlines():
        number, text = line.split("\t")
        code = int(number)
        is_in_charset = text != "3F" or code == ord("?")
        if is_in_charset and code <= last:
            weights[code] = one_weight.findall(text)
    return weights


def equal_characters(weights):
    """Replaces each weight with the first character that has it alone."""
    owners = {}
    for code, own in weights.items():
        if len(own) == 1:
            owners.setdefault(own[0], code)
    for code, own in weights.items():
        equals = [owners.setdefault(weight, 0x110000 + len(owners)) for weight in own]
        if equals != [code]:
            yield code, equals


def ranges(characters):
    """Joins neighbours that one line can describe."""
    joined = []
    for code, equals in characters:
        if joined:
            first, last, start = joined[-1]
            risen = start[:-1] + [equal + code - first for equal in start[-1:]]
            if code == last + 1 and equals == risen:
                joined[-1] = (first, code, start)
                continue
        joined.append((code, code, equals))
    return joined


for first, last, equals in ranges(equal_characters(read_weights(sys.argv[1], sys.argv[2:]))):
    codes = f"{first:X}" if first == last else f"{first:X}-{last:X}"
    print(codes, *(f"{equal:X}" for equal in equals))
