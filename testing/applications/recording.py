"""Describes an accident's binlogs, for those who write the rules of grouping."""

import json
from collections import Counter, defaultdict
from pathlib import Path

from application import Accident, Application
from database import seconds
from history import Change, Transaction

LINES_AT_EACH_END = 20


def record(folder: Path, app: Application, accident: Accident, history: list[Transaction]) -> None:
    places = [place for place, txn in enumerate(history) if txn.is_accident]
    commits = [history[place].commit_ts for place in places]
    first, last = commits[0], commits[-1]
    lines = [
        f"{app.db}, {accident.name}: {len(commits)} transactions in {seconds(last - first):.1f} s."
        f" The operator knows {accident.find or 'the rough time'}.",
        "",
        *_shape_table(history, first, last),
        "",
    ]
    excerpt = [_line(txn, first) for txn in history[max(places[0] - 2, 0) : places[-1] + 3]]
    if (omitted := len(excerpt) - 2 * LINES_AT_EACH_END) > 0:
        excerpt[LINES_AT_EACH_END:-LINES_AT_EACH_END] = [f"… {omitted} more"]
    facts = {
        "db": app.db,
        "find": accident.find,
        "table": accident.table,
        "verb": accident.verb,
        "first_ts": str(first),
        "last_ts": str(last),
        "commit_ts": list(map(str, commits)),
    }
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{app.name}-{accident.name}.txt").write_text("\n".join(lines + excerpt) + "\n")
    (folder / f"{app.name}-{accident.name}.json").write_text(json.dumps(facts) + "\n")


def _shape_table(history: list[Transaction], first: int, last: int) -> list[str]:
    counts: dict[str, list[int]] = defaultdict(lambda: [0, 0, 0, 0])
    for txn in history:
        shape = "DDL" if txn.ddl else "; ".join(sorted(set(map(_shape, txn.changes))))
        period = 1 + (txn.commit_ts >= first) + (txn.commit_ts > last)
        counts[shape][0 if txn.is_accident else period] += 1
    ordered = sorted(counts.items(), key=lambda item: item[1], reverse=True)
    return ["accident | visitors before, during, after | shape"] + [
        "{:4} | {:3} {:3} {:3} | {}".format(*numbers, shape) for shape, numbers in ordered
    ]


def _shape(change: Change) -> str:
    columns = f"({','.join(change.updated_columns)})" if change.verb == "update" else ""
    return f"{change.verb.upper()} {change.table}{columns}"


def _line(txn: Transaction, first: int) -> str:
    examples = {_shape(change): change for change in txn.changes}
    parts = [
        (f"{count}x " if count > 1 else "") + _sample(examples[shape])
        for shape, count in Counter(map(_shape, txn.changes)).items()
    ]
    text = " ".join((txn.ddl[:120] or "; ".join(parts)).split())
    who, width = ("A", 900) if txn.is_accident else ("v", 120)
    return f"{seconds(txn.commit_ts - first):6.2f} {who} {text[:width]}"


def _sample(change: Change) -> str:
    updated = change.updated_columns
    values = [
        f"{column}={value!s:.20}"
        for place, (column, value) in enumerate((change.old or change.new).items())
        if place < 2 or column.endswith(("_id", "_key", "parent"))
        if column not in updated and value not in (None, 0, "0")
    ]
    values += [f"{c}:{change.old.get(c)!s:.14}→{change.new[c]!s:.14}" for c in updated]
    return f"{change.verb[0].upper()} {change.table} {' '.join(values)}"
