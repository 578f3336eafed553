"""The result of each accident, and the totals that a run must reach."""

from dataclasses import dataclass

from rescuer import Effort

MAX_ANSWERS = 3


@dataclass
class Result:
    name: str
    effort: Effort
    differences: list[str]

    def __str__(self) -> str:
        effort = self.effort
        line = f"{self.name}: {'WRONG' if self.differences else 'right'}, "
        if effort.exit_code is None:
            line += "not rescued"
        else:
            line += (
                f"exit code {effort.exit_code}, {effort.answers} answers ({effort.questions}"
                f" questions, {effort.overruled} overruled, {effort.offers} offers),"
                f" proposals {'right' if effort.followed_proposals else 'wrong'}"
            )
        if self.differences:
            line += f"\n    1 of {len(self.differences)} differences: {self.differences[0]}"
        return line


def goals(results: list[Result]) -> list[tuple[bool, str]]:
    """Each goal: whether it is met, and its figures."""
    total = len(results)
    right = [result.effort for result in results if not result.differences]
    easy = sum(effort.answers <= MAX_ANSWERS for effort in right)
    proposed = sum(effort.followed_proposals for effort in right)
    silent = sum(result.effort.exit_code == 0 for result in results if result.differences)
    return [
        (10 * easy >= 9 * total, f"{easy} of {total} right within {MAX_ANSWERS} answers (90 %)"),
        (4 * proposed >= 3 * total, f"{proposed} of {total} right as proposed (75 %)"),
        (silent == 0, f"{silent} wrong with the exit code 0 (none)"),
    ]
