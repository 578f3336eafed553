"""What a database would hold without an accident, and how it differs from that."""

import re
from collections import Counter
from dataclasses import replace
from typing import Any, Iterable

from database import Key, Row, Table, canonical
from history import Change, Transaction


def replay(
    before: dict[str, Table], transactions: Iterable[Transaction], counters: str
) -> dict[str, Table]:
    """The tables after only these transactions."""
    changes = [change for txn in transactions for change in txn.changes]
    return {
        name: _replay_table(table, [c for c in changes if c.table == name], counters)
        for name, table in before.items()
    }


def _replay_table(table: Table, changes: list[Change], counters: str) -> Table:
    rows = _by_key(table, table.rows)
    for change in changes:
        old, new = _row(table, change.old), _row(table, change.new)
        if change.verb == "insert":
            row = new
        elif matches := rows.get(table.key(old)):
            row = dict(matches.pop())
        else:
            continue  # The accident has made this row.
        if change.verb == "delete":
            continue
        for column in table.types.keys() & change.updated_columns:
            if re.fullmatch(counters, f"{change.table}.{column}"):
                step = int(new[column] or 0) - int(old[column] or 0)
                row[column] = str(int(row[column] or 0) + step)
            else:
                row[column] = new[column]
        if table.primary_key:
            rows[table.key(row)] = [row]
        else:
            rows.setdefault(table.key(row), []).append(row)
    return replace(table, rows=[row for equal in rows.values() for row in equal])


def _row(table: Table, values: dict[str, Any]) -> Row:
    """Lacks the columns that were dropped at that time, for which any value is right."""
    return {c: canonical(values[c], kind) for c, kind in table.types.items() if c in values}


def _by_key(table: Table, rows: list[Row]) -> dict[Key, list[Row]]:
    result: dict[Key, list[Row]] = {}
    for row in rows:
        result.setdefault(table.key(row), []).append(row)
    return result


def differences(
    expected: dict[str, Table], live: dict[str, Table], audit_logs: tuple[str, ...] = ()
) -> list[str]:
    found = [f"{name}: the table is extra" for name in live.keys() - expected.keys()]
    for name, table in expected.items():
        if name not in live:
            found.append(f"{name}: the table is missing")
            continue
        found += [f"{name}: lacks {line}" for line in table.definition - live[name].definition]
        found += [f"{name}: has {line}" for line in live[name].definition - table.definition]
        lines = _row_differences(table, live[name], may_have_more=name in audit_logs)
        found += [f"{name}: {line}" for line in lines]
    return sorted(found)


def _row_differences(expected: Table, live: Table, may_have_more: bool) -> list[str]:
    wanted, present = _by_key(expected, expected.rows), _by_key(expected, live.rows)
    faults: list[tuple[str, str]] = []
    for key in wanted if may_have_more else wanted | present:
        ours, theirs = wanted.get(key, []), present.get(key, [])
        faults += [("are missing", str(key))] * (len(ours) - len(theirs))
        faults += [("are extra", str(key))] * (len(theirs) - len(ours))
        faults += [
            (f"differ in {column}", f"{key}: {row[column]!r:.60} instead of {value!r:.60}")
            for right, row in zip(ours, theirs)
            for column, value in right.items()
            if column in row and row[column] != value
        ]
    examples = dict(faults)
    counts = Counter(kind for kind, _ in faults)
    return [f"{count} rows {kind}, such as {examples[kind]}" for kind, count in counts.items()]
