"""The application's side of `Driver`: one action for each line of input, and one answer."""

import json
import os
import random
import sys
import traceback
from typing import Callable


def serve(actions: dict[str, Callable[[], object]]) -> None:
    # The applications' commands print to the standard output.
    answers = os.fdopen(os.dup(1), "w", buffering=1)
    os.dup2(2, 1)
    random.seed(1)
    for line in sys.stdin:
        try:
            actions[line.strip()]()
            print("ok", file=answers)
        except Exception as error:
            traceback.print_exc()
            print(json.dumps(f"{error!r:.300}"), file=answers)
