"""The transactions of a database in a period, and whose they are."""

import json
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any


@dataclass
class Change:
    verb: str
    table: str
    old: dict[str, Any]
    new: dict[str, Any]

    @property
    def updated_columns(self) -> list[str]:
        if self.verb != "update":
            return []
        return [column for column, value in self.new.items() if self.old.get(column) != value]


@dataclass
class Transaction:
    commit_ts: int
    is_accident: bool
    ddl: str
    changes: list[Change] = field(default_factory=list)


def read_history(
    reparo: Path, pd: str, db: str, after: int, through: int, tapped: set[int]
) -> list[Transaction]:
    """The accident has the start_ts in `tapped`, and all DDLs: visitors send none."""
    # Without a destination, this only prints. Unlike `look`, it has the DDLs.
    command = [str(reparo), "restore", "-from", pd, "-db", db, "-format", "json"]
    command += ["-after-tso", str(after), "-stop", str(through)]
    done = subprocess.run(command, capture_output=True, timeout=300)
    if done.returncode:
        raise RuntimeError(f"reparo restore has failed: {done.stderr.decode()}")
    transactions: dict[tuple[int, int], Transaction] = {}
    for line in map(json.loads, done.stdout.splitlines()):
        commit_ts, start_ts = int(line["commit_ts"]), int(line["start_ts"])
        ddl = line.get("query", "")
        transaction = transactions.setdefault(
            (commit_ts, start_ts), Transaction(commit_ts, bool(ddl) or start_ts in tapped, ddl)
        )
        if not ddl:
            change = Change(line["type"], line["table"], line.get("old", {}), line.get("new", {}))
            transaction.changes.append(change)
    return list(transactions.values())
