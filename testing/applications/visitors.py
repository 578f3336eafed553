"""Keeps an application busy with ordinary requests."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Iterator

from application import Application, RequestFailed


class Visitors:
    def __init__(self, app: Application) -> None:
        self._app = app
        self._turn = threading.Lock()
        self._stopped = threading.Event()
        self._loop = ThreadPoolExecutor(1).submit(self._visit)

    @contextmanager
    def paused(self) -> Iterator[None]:
        with self._turn:
            yield

    def stop(self) -> None:
        self._stopped.set()
        self._loop.result()

    def _visit(self) -> None:
        pace = random.Random(1)
        while not self._stopped.wait(self._app.seconds_between_visits * pace.uniform(0.2, 1.8)):
            with self._turn:
                try:
                    self._app.visit()
                except RequestFailed as error:
                    # An accident may have removed what this visitor wants.
                    print(f"a visit has failed: {error}", file=self._app.log)
