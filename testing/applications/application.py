"""What the tests need from an application."""

import subprocess
from abc import ABC, abstractmethod
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar, Literal, Sequence

from database import Server, Table

DRIVERS = Path(__file__).resolve().parent / "drivers"


class RequestFailed(Exception):
    """The application has answered with an error."""


@dataclass(frozen=True)
class Accident:
    """An action of an administrator, and all that the operator is told about it."""

    name: str
    verb: Literal["deleted", "updated", "inserted", "dropped"]
    table: str
    # A name from the complaint. Without one, the operator knows the rough time.
    find: str | None = None
    # What is wrong in updated rows.
    column: str = ""


class Application(ABC):
    name: ClassVar[str]
    version: ClassVar[str]
    # In the order of a run. Each has fixtures of its own.
    accidents: ClassVar[list[Accident]]
    # A regular expression for each TABLE.COLUMN that counts something.
    counters: ClassVar[str]
    # Tables in which the accident's new rows may stay, since they only say that it has happened.
    audit_logs: ClassVar[tuple[str, ...]] = ()
    seconds_between_visits: ClassVar[float]

    def __init__(self, cache: Path, work: Path, db: str, cleanup: ExitStack) -> None:
        self.home = cache / f"{self.name}-{self.version}"
        self.work = work
        self.db = db
        self.log = cleanup.enter_context((work / "log").open("a", buffering=1))
        self._cleanup = cleanup

    def create_venv(self) -> None:
        """Uses Debian's Python, for which the applications' requirements are pinned."""
        self.run(["/usr/bin/python3.11", "-m", "venv", self.home])

    @abstractmethod
    def install(self) -> None:
        """Creates `self.home`."""

    @abstractmethod
    def start(self, visitors: Server, administrator: Server) -> None:
        """Fills the empty database, and starts one process for each of these addresses."""

    @abstractmethod
    def visit(self) -> None:
        """Does what one visitor does."""

    @abstractmethod
    def cause(self, accident: Accident) -> None:
        """Lets the administrator's process make this mistake."""

    def recount(self, tables: dict[str, Table]) -> None:
        """Sets the counters that the application computes anew at each change.

        The difference that a visitor writes into such a counter may stem from the accident.
        """

    def run(self, command: Sequence[str | Path], **options: Any) -> None:
        subprocess.run(command, stdout=self.log, stderr=self.log, check=True, **options)

    def spawn(self, command: Sequence[str | Path], **options: Any) -> "subprocess.Popen[str]":
        """Starts a process that ends with the test."""
        process = subprocess.Popen(command, stderr=self.log, text=True, cwd=self.work, **options)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        return process


class Driver:
    """A script inside an application. It answers each action's name with `ok` or an error."""

    def __init__(self, app: Application, command: list[str | Path], env: dict[str, str]) -> None:
        self._process = app.spawn(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def ask(self, action: str) -> None:
        assert self._process.stdin and self._process.stdout
        print(action, file=self._process.stdin, flush=True)
        answer = self._process.stdout.readline()
        if not answer:
            raise RuntimeError(f"the driver has ended during {action}")
        if answer != "ok\n":
            raise RequestFailed(f"{action}: {answer.strip()}")
