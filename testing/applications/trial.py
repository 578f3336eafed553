"""One running application, and the course of each accident in it."""

import shutil
import threading
from contextlib import ExitStack
from pathlib import Path

from application import Accident, Application
from database import Server, Session, Snapshot, Table
from history import Transaction, read_history
from oracle import differences, replay
from recording import record
from rescuer import Operator
from score import Outcome, Result
from tap import Tap
from visitors import Visitors

# Only visitors work for so many seconds before and after an accident.
MARGIN = 35
# An application's queues are empty so many seconds after a request.
SETTLING = 3

interrupted = threading.Event()


def _wait(seconds: float) -> None:
    if interrupted.wait(seconds):
        raise InterruptedError


class Trial:
    def __init__(self, app: Application, live: Server, reparo: Path, cleanup: ExitStack) -> None:
        self._app = app
        self._live = live
        self._reparo = reparo
        self._sql = Session(live)
        self._pd = self._sql.pd()
        self._tap = Tap(live)
        if not (installed := app.home / "installed").exists():
            shutil.rmtree(app.home, ignore_errors=True)
            app.install()
            installed.touch()
        self._sql.query(f"CREATE DATABASE `{app.db}`")
        app.start(live, self._tap.server)
        self._visitors = Visitors(app)
        cleanup.callback(self._visitors.stop)
        _wait(SETTLING)

    def accident(self, accident: Accident, record_in: Path | None) -> Result:
        """Causes the accident, rescues or records it, and judges the database."""
        app, operator = self._app, self._operator(accident.name)
        before = self._sql.snapshot(app.db)
        _wait(MARGIN)
        self._tap.start_ts.clear()
        app.cause(accident)
        _wait(MARGIN)
        history = self._history(before.ts, self._sql.now())
        commits = {txn.commit_ts for txn in history if txn.is_accident}
        if not 0 < len(commits) < len(history):
            raise RuntimeError(f"{accident.name} or the visitors have written nothing")
        operator.note(f"The accident has the commits {sorted(commits)}")
        plan = None
        if record_in:
            record(record_in, app, accident, history)
        elif command := operator.find(accident, commits):
            plan = operator.read_plan(command)
        # A visitor who counts half-rescued rows would leave no single right answer.
        with self._visitors.paused():
            _wait(SETTLING)
            expected = self._expected(before, self._sql.snapshot(app.db))

            def outcome(step: str) -> Outcome:
                found = differences(expected, self._sql.snapshot(app.db).tables, app.audit_logs)
                wrong = "\n".join(f"# WRONG after {step}: {line}" for line in found)
                operator.note(wrong or f"# All is right after {step}.")
                return Outcome(operator.effort.exit_code, found)

            name = f"{app.name}-{accident.name}"
            if not plan:
                damaged = outcome("no rescue")
                return Result(name, operator.effort, damaged, damaged, damaged)
            command = operator.accept(plan)
            accepted = offered = corrected = outcome("the proposals")
            if not accepted.is_success:
                operator.confirm(command)
                offered = corrected = outcome("the offers")
            if not offered.is_success:
                operator.correct(plan, commits, set(before.tables))
                corrected = outcome("the answers")
            result = Result(name, operator.effort, accepted, offered, corrected)
            if corrected.exit_code and not corrected.differences:
                result.is_dismissed = operator.dismiss()
            return result

    def quiet(self, minutes: float) -> tuple[bool, str]:
        """Whether the plain list has nothing of this application after a time of visitors."""
        start = self._sql.now()
        _wait(60 * minutes)
        if not (history := self._history(start, self._sql.now())):
            raise RuntimeError("the visitors have written nothing")
        if (entries := self._operator("quiet").incidents(f"-start {start}")) is None:
            raise RuntimeError("reparo has printed no list")
        count = sum(self._app.db in str(entry["tables"]) for entry in entries)
        return not count, f"{self._app.name}: {count} incidents in {len(history)} transactions"

    def _expected(self, before: Snapshot, damaged: Snapshot) -> dict[str, Table]:
        """The tables as they would be without the accident."""
        history, counters = self._history(before.ts, damaged.ts), self._app.counters
        # The changes come from reparo, so SQL must confirm them. The model plays no DDLs.
        if not any(txn.ddl for txn in history):
            if faults := differences(replay(before.tables, history, counters), damaged.tables):
                raise RuntimeError(f"the history does not lead to the live rows: {faults}")
        expected = replay(before.tables, (t for t in history if not t.is_accident), counters)
        self._app.recount(expected)
        if not differences(expected, damaged.tables, self._app.audit_logs):
            raise RuntimeError("the oracle sees no damage before the rescue")
        return expected

    def _history(self, after: int, through: int) -> list[Transaction]:
        tapped = self._tap.start_ts
        return read_history(self._reparo, self._pd, self._app.db, after, through, tapped)

    def _operator(self, name: str) -> Operator:
        return Operator(self._reparo, self._live, self._app, self._app.work / f"{name}.txt")
