"""The operator: knows a name or the rough time, runs printed commands, and judges whole groups."""

import json
import re
import shlex
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from application import Accident, Application
from database import Server, Session, seconds

Json = dict[str, Any]
# How far off the operator's idea of the time is, in seconds.
ROUGHLY = 30
BULK_ROWS = 5
MAX_OFFERS = 8
# An answer can raise further questions.
MAX_PLANS = 4
# A cluster runs one rescue at a time.
TURN = threading.Lock()


@dataclass
class Effort:
    # Of the last command with -yes. None if the operator has not got that far.
    exit_code: int | None = None
    # The questions of the first plan.
    questions: int = 0
    # The lines of the first plan, and of the verdict of its proposed command.
    plan_lines: int = 0
    verdict_lines: int = 0
    # The most columns of any of these lines that has no command.
    width: int = 0
    # Commands from a verdict, with -counters, -keep-newer or -new-ids, or its ALTERs.
    offers: int = 0


class Operator:
    def __init__(self, reparo: Path, live: Server, app: Application, transcript: Path) -> None:
        self._reparo = reparo
        self._live = live
        self._app = app
        self._transcript = transcript
        self.effort = Effort()
        # The last command that has written, and its output.
        self._command = ""
        self._verdict = ""
        self._reverted: set[str] = set()

    def note(self, text: str) -> None:
        with self._transcript.open("a") as file:
            print(text, file=file)

    def incidents(self, flags: str) -> list[Json] | None:
        """None if reparo has printed no list."""
        return self._list(flags).get("incidents")

    def _list(self, flags: str) -> Json:
        return self._json(f"reparo rescue -live {self._live.url} {flags}")

    def find(self, accident: Accident, commits: set[int]) -> str | None:
        """The command of the first entry that fits the complaint best."""
        start, stop = int(seconds(min(commits))) - ROUGHLY, int(seconds(max(commits))) + ROUGHLY
        searches = [f"-find {shlex.quote(accident.find)}"] if accident.find else []
        searches.append(f"-db {self._app.db} -start {start} -stop {stop}")
        for flags in searches:
            printed = self._list(flags)
            entries = self._fitting(accident, printed)
            more = re.search(r"more groups .* To see them: (.*)", "\n".join(printed["notes"]))
            if more and not any(all(_likeness(accident, entry)) for entry in entries):
                entries = self._fitting(accident, self._json(_bare(more[1])))
            if entries:
                best = max(entries, key=lambda entry: _likeness(accident, entry))
                return _command(best, "command", "rescue")
            self.note("# No entry fits the complaint.")
        return None

    def _fitting(self, accident: Accident, printed: Json) -> list[Json]:
        listed = printed["incidents"] + printed["groups"]
        return [entry for entry in listed if entry["rescue"] and self._fits(accident, entry)]

    def _fits(self, accident: Accident, entry: Json) -> bool:
        table = f"{self._app.db}.{accident.table}"
        if table not in entry.get("tables", []):
            return False
        if accident.verb == "dropped":
            return bool(entry.get("ddls"))
        # The details count the rows of the first few tables only.
        counts = [line for line in entry.get("details", []) if line[:1].isdigit()]
        own = [line for line in counts if re.search(rf"{re.escape(table)}\b", line)]
        return any(f" {accident.verb} " in line for line in own or counts)

    def read_plan(self, command: str) -> Json:
        """Reads the first plan, as text and as JSON."""
        done = self._run(command)
        self.note(done.stdout)
        self.effort.plan_lines = self._measure(done.stdout)
        plan = self._json(command)
        self.effort.questions = len(plan.get("questions", []))
        return plan

    def accept(self, plan: Json) -> str:
        """Runs the proposed command, and each that its verdict proposes. Returns the last."""
        command = _command(plan, "proposed_command")
        groups = plan.get("groups", [])
        self._reverted = {one["id"] for one in groups if one["proposed"] == "mistake"}
        for attempt in range(MAX_PLANS):
            self._write(command)
            if not attempt:
                self.effort.verdict_lines = self._measure(self._verdict)
            proposed = re.search(r"gives the proposed answers:\s+(reparo .*)", self._verdict)
            if not proposed:
                break
            command = _bare(proposed[1])
        return command

    def correct(self, plan: Json, commits: set[int], tables: set[str]) -> None:
        """Goes on from the accepted proposals with true answers. `tables` are the usual ones."""
        for _ in range(MAX_PLANS):
            command, kept = self._answer(plan, commits, tables)
            revert = re.search(r"reparo rescue .* -revert \S+", self._verdict)
            if kept & self._reverted and revert:
                self.confirm(_bare(revert[0]))
            self._reverted = set()
            self.confirm(command)
            if "The groups below were left." not in self._verdict:
                break
            plan = self._json(command)
        if visitors := self._visitors_in_groups(plan, commits):
            self.confirm(f"{self._command} -except {','.join(visitors)}")

    def _visitors_in_groups(self, plan: Json, commits: set[int]) -> list[str]:
        """The operator looks into a group only if the verdict names it."""
        verdict = self._verdict.replace("\n      ", " ")
        named = re.findall(r"of the application, in the group (\w+)", verdict)
        groups = (group for group in plan.get("groups", []) if group["id"] in named)
        return [ts for group in groups for ts in group["commit_ts"] if int(ts) not in commits]

    def _answer(self, plan: Json, commits: set[int], tables: set[str]) -> tuple[str, set[str]]:
        """The command with true answers, and the groups that it keeps."""
        flags: dict[str, list[str]] = {"mistake": [], "kept": []}
        for group in plan.get("groups", []):
            members = [int(ts) in commits for ts in group.get("commit_ts", [])]
            proposed = group["proposed"]
            majority = "mistake" if 2 * sum(members) > len(members) else "kept"
            truth = majority if members and not self._is_harmless(group, tables) else proposed
            # A row that should not exist goes with all that visitors have written into it.
            if group["reason"].startswith("updates rows that the mistake has inserted"):
                truth = "mistake"
            if truth != group["label"]:
                flags[truth].append(str(group["id"]))
            if any(members) or group["label"] != "kept":
                action = "undecided" if group["undecided"] else proposed
                self.note(
                    f"# {group['id']} ({group['label']}, proposed: {action}): {sum(members)} of"
                    f" {len(members)} are the accident's. {group['summary']} [{group['reason']}]"
                )
        command = _command(plan, "command", "rescue")
        for flag, ids in (("-also", flags["mistake"]), ("-except", flags["kept"])):
            if ids:
                command += f" {flag} {shlex.quote(','.join(ids))}"
        return command, set(flags["kept"])

    def dismiss(self) -> bool:
        """Runs the verdict's command with -dismiss. Returns whether the incident is then closed."""
        command = re.search(r"reparo rescue .* -dismiss \w+", self._verdict)
        return command is not None and self._run_in_turn(_bare(command[0])).returncode == 0

    def _is_harmless(self, group: Json, tables: set[str]) -> bool:
        """It only adds to an audit log, or to a table that the accident has made."""
        inserts = re.fullmatch(r"\d+ rows? inserted into \w+\.(\w+)", group["summary"])
        judged = tables.difference(self._app.audit_logs)
        return group["proposed"] == "kept" and inserts is not None and inserts[1] not in judged

    def confirm(self, command: str) -> None:
        """Runs the rescue, and then each offered command that is true of the application."""
        tried = set()
        while True:
            tried.add(command)
            self._write(f"{command} -v")
            verdict = self._verdict.replace("\n      ", " ")
            printed = re.findall(r"^\s*(reparo rescue -live .*)$", verdict, re.M)
            printed = [_bare(line) for line in printed]
            printed = [line for line in printed if ("-revert" in line) == ("-revert" in command)]
            offers = [line for line in printed if line not in tried and self._is_true(line)]
            alters = re.findall(r"^NOT UNDONE: .*: (ALTER TABLE .*)$", verdict, re.M)
            if not (offers or alters) or self.effort.offers == MAX_OFFERS:
                return
            for statement in alters:
                self.note(f"> {statement}")
                Session(self._live).query(statement)
            command = max(offers, key=len, default=command)
            self.effort.offers += 1

    def _write(self, command: str) -> None:
        done = self._run_in_turn(command)
        self._command = _bare(command)
        self._verdict, self.effort.exit_code = done.stdout, done.returncode

    def _run_in_turn(self, command: str) -> "subprocess.CompletedProcess[str]":
        with TURN:
            done = self._run(f"{command} -yes")
        self.note(done.stdout)
        return done

    def _measure(self, text: str) -> int:
        """Returns the number of lines, and records their width."""
        lines = text.splitlines()
        prose = (line for line in lines if not re.search(r"reparo |SELECT |ALTER ", line))
        self.effort.width = max([self.effort.width, *map(len, prose)])
        return len(lines)

    def _is_true(self, offer: str) -> bool:
        words = shlex.split(offer)
        claims = [
            (flag == "-counters") == bool(re.fullmatch(self._app.counters, name.partition(".")[2]))
            for flag, names in zip(words, words[1:])
            if flag in ("-counters", "-keep-newer", "-new-ids")
            for name in names.split(",")
        ]
        return "-dismiss" not in words and bool(claims) and all(claims)

    def _json(self, command: str) -> Json:
        output = self._run(f"{command} -format json").stdout
        result: Json = json.loads(output or "{}")
        brief = {name: value for name, value in result.items() if name not in ("groups", "plan")}
        self.note(json.dumps(brief, indent=1, ensure_ascii=False))
        return result

    def _run(self, command: str) -> "subprocess.CompletedProcess[str]":
        self.note(f"$ {command}")
        words = [str(self._reparo), *shlex.split(command)[1:]]
        done = subprocess.run(words, input="", capture_output=True, text=True, timeout=900)
        self.note(f"{done.stderr}# exit code {done.returncode}")
        return done


def _likeness(accident: Accident, entry: Json) -> tuple[bool, bool]:
    """Tells a bulk change from a visitor's write to the same table."""
    is_large_enough = accident.verb in ("deleted", "dropped") or entry.get("rows", 0) >= BULK_ROWS
    return accident.column in str(entry.get("details")), is_large_enough


def _command(printed: Json, *fields: str) -> str:
    """The command in the first of these fields, if any, without -format, -yes and -v."""
    commands = (printed[field] for field in fields if printed.get(field))
    return _bare(next(commands, ""))


def _bare(command: str) -> str:
    return re.sub(r" (-format json|-yes|-v)\b", "", command)
