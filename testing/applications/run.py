#!/usr/bin/env python3
"""Causes accidents in real applications, and checks what `reparo rescue` makes of them."""

import argparse
import re
import signal
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from secrets import token_hex

from application import Accident, Application
from apps import APPLICATIONS
from database import Server
from score import Result, goals
from trial import Trial, interrupted


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--live", required=True, type=Server.parse, metavar="URL", help="mysql://USER@HOST:PORT")
    add("--reparo", required=True, type=Path, metavar="PATH", help="the program under test")
    add("--cache", required=True, type=Path, metavar="DIR", help="for installations and logs")
    add("--only", default="", metavar="REGEX", help="choose by APPLICATION-ACCIDENT")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--record", type=Path, metavar="DIR", help="describe the binlogs, and rescue nothing")
    add("--quiet-minutes", type=float, metavar="N", help="only visitors; expect an empty list")
    return parser.parse_args()


class Run:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self._arguments = arguments
        self._cache: Path = arguments.cache.resolve()
        self._id = time.strftime("%m%d%H%M%S")
        self.folder = self._cache / "runs" / self._id
        self.results: list[Result] = []
        self.checks: list[tuple[bool, str]] = []

    def accidents(self, kind: type[Application]) -> list[Accident]:
        only = self._arguments.only
        return [each for each in kind.accidents if re.search(only, f"{kind.name}-{each.name}")]

    def test(self, kind: type[Application]) -> None:
        try:
            with ExitStack() as cleanup:
                self._test(kind, cleanup)
        except Exception as error:
            if not interrupted.is_set():
                traceback.print_exc()
            self.checks.append((False, f"the test of {kind.name} has ended early: {error!r}"))

    def _test(self, kind: type[Application], cleanup: ExitStack) -> None:
        arguments, work = self._arguments, self.folder / kind.name
        work.mkdir(parents=True)
        app = kind(self._cache, work, f"{kind.name}_{token_hex(2)}", cleanup)
        started = time.monotonic()
        # Do not resolve the path: in a package it is a link, whose name chooses the program.
        trial = Trial(app, arguments.live, arguments.reparo.absolute(), cleanup)
        print(f"{app.db} is ready after {time.monotonic() - started:.0f} s", flush=True)
        if arguments.quiet_minutes is not None:
            self.checks.append(trial.quiet(arguments.quiet_minutes))
            return
        for accident in self.accidents(kind):
            result = trial.accident(accident, arguments.record)
            self.results.append(result)
            print(result, flush=True)


def main() -> int:
    arguments = parse_arguments()
    run = Run(arguments)
    if not (kinds := [kind for kind in APPLICATIONS if run.accidents(kind)]):
        sys.exit("--only matches no accident")
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interrupted.set())
    print(f"Logs and transcripts: {run.folder}", flush=True)
    with ThreadPoolExecutor(len(kinds)) as pool:
        pool.map(run.test, kinds)
    checks = run.checks + (goals(run.results) if run.results and not arguments.record else [])
    for is_met, text in checks:
        print(f"{'met' if is_met else 'MISSED'}: {text}")
    return 0 if all(is_met for is_met, _ in checks) else 1


if __name__ == "__main__":
    sys.exit(main())
