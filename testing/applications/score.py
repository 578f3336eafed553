"""The result of each accident, and the totals that a run must reach."""

from dataclasses import dataclass
from statistics import median

from rescuer import Effort

MAX_QUESTIONS = 2
MAX_PLAN_LINES = 40
MAX_VERDICT_LINES = 15
MAX_WIDTH = 100


@dataclass
class Outcome:
    """The database after one step of the operator."""

    # None if no rescue has run.
    exit_code: int | None
    differences: list[str]

    @property
    def is_success(self) -> bool:
        return self.exit_code == 0 and not self.differences

    @property
    def is_silently_wrong(self) -> bool:
        return self.exit_code == 0 and bool(self.differences)

    def __str__(self) -> str:
        ending = "not rescued" if self.exit_code is None else f"exit {self.exit_code}"
        return f"{'WRONG' if self.differences else 'right'}, {ending}"


@dataclass
class Result:
    name: str
    effort: Effort
    # After the proposed command; after the true offers of its verdict; after true answers.
    accepted: Outcome
    offered: Outcome
    corrected: Outcome
    # Whether -dismiss has cleared a false alarm. None if there was none.
    is_dismissed: bool | None = None

    def __str__(self) -> str:
        effort = self.effort
        line = (
            f"{self.name}: accepted {self.accepted}; with offers {self.offered}; answered"
            f" {self.corrected}. {effort.questions} questions, {effort.offers} offers,"
            f" {effort.plan_lines} + {effort.verdict_lines} lines"
        )
        if found := self.corrected.differences or self.accepted.differences:
            line += f"\n    1 of {len(found)} differences: {found[0]:.200}"
        return line


def goals(results: list[Result]) -> list[tuple[bool, str]]:
    """Each goal: whether it is met, and its figures."""

    def share(count: int, percent: int, text: str) -> tuple[bool, str]:
        return 100 * count >= percent * len(results), (
            f"{count} of {len(results)} {text} ({percent} %)"
        )

    def at_most(value: float, limit: int, text: str) -> tuple[bool, str]:
        return value <= limit, f"{value:g} {text} (at most {limit})"

    efforts = [one.effort for one in results]
    silent = sum(one.accepted.is_silently_wrong or one.offered.is_silently_wrong for one in results)
    right = sum(not one.accepted.differences for one in results)
    offered = sum(not one.offered.differences for one in results)
    closed = sum(one.corrected.is_success for one in results)
    dismissed = sum(one.is_dismissed is True for one in results)
    return [
        at_most(silent, 0, "accepted: wrong with exit code 0"),
        share(right, 80, f"accepted: right, and {offered} with the true offers"),
        share(sum(one.accepted.is_success for one in results), 60, "accepted: right, exit code 0"),
        at_most(median(one.questions for one in efforts), MAX_QUESTIONS, "questions, median"),
        share(closed + dismissed, 90, f"answered: right, exit code 0, {dismissed} by -dismiss"),
        at_most(sum(one.corrected.is_silently_wrong for one in results), 0, "answered: silent"),
        at_most(sum(one.is_dismissed is False for one in results), 0, "false alarms that stay"),
        at_most(max(one.plan_lines for one in efforts), MAX_PLAN_LINES, "lines in a plan"),
        at_most(max(one.verdict_lines for one in efforts), MAX_VERDICT_LINES, "lines in a verdict"),
        at_most(max(one.width for one in efforts), MAX_WIDTH, "columns"),
    ]
