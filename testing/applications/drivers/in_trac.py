"""Runs inside Trac. Each line of input names an action.

Accidents are requests to Trac's pages, or commands of trac-admin. Visitors call its models.
"""

import json
import os
import random
import sys
import traceback
from contextlib import suppress
from functools import cache
from typing import Any, Callable

from trac.admin.api import AdminCommandManager
from trac.cache import CacheManager
from trac.env import Environment
from trac.test import MockRequest
from trac.ticket.batch import BatchModifyModule
from trac.ticket.model import Ticket
from trac.ticket.query import Query
from trac.ticket.roadmap import MilestoneModule
from trac.web.api import RequestDone
from trac.web.session import DetachedSession
from trac.wiki.model import WikiPage

PEOPLE = ["ingrid", "joaquin", "kwame", "leilani", "matteo"]
MILESTONES = ["Kestrel", "Lapwing", "Merlin"]
RUNBOOK = ["Backups", "Certificates", "Deploys", "Failover", "OnCall", "Upgrades"]


@cache
def project() -> Any:
    path, database = os.path.abspath("project"), ("trac", "database", os.environ["DATABASE"])
    if not os.path.exists(path):
        return Environment(path, create=True, options=[database])
    # The administrator's process shares the folder, but has an address of its own.
    env = Environment(path)
    env.config.set(*database)
    return env


def admin(*words: str) -> None:
    AdminCommandManager(project()).execute_command(*words)


def post(module: Any, **form: str) -> None:
    request = MockRequest(project(), method="POST", authname="admin", args=form)
    request.session["query_href"] = "/query"
    with suppress(RequestDone):
        module(project()).process_request(request)
    if request.chrome["warnings"]:
        raise RuntimeError(request.chrome["warnings"])


def tickets(query: str) -> list[int]:
    return [row["id"] for row in Query.from_string(project(), f"{query}&max=0").execute()]


def sentence() -> str:
    part = random.choice(["parser", "installer", "toolbar", "printer dialog"])
    return f"The {part} hangs in build {random.randrange(10000)}."


def report(milestone: str) -> None:
    ticket = Ticket(project())
    ticket.populate({"summary": sentence(), "description": sentence(), "milestone": milestone})
    ticket.populate({"reporter": random.choice(PEOPLE), "status": "new"})
    ticket.insert()


def comment(**fields: str) -> None:
    ticket = Ticket(project(), random.choice(tickets("status!=closed")))
    ticket.populate(fields)
    ticket.save_changes(random.choice(PEOPLE), sentence())


def edit(name: str) -> None:
    page = WikiPage(project(), name)
    page.text += f"{sentence()}\n"
    page.save(random.choice(PEOPLE), "")


def search() -> None:
    session = DetachedSession(project(), random.choice(PEOPLE))
    session["query_href"] = f"/query?id={random.randrange(100)}"
    session.save()


def fixtures() -> None:
    admin("permission", "add", "admin", "TRAC_ADMIN")
    for name in [*PEOPLE, "admin"]:
        admin("session", "add", name, name.title(), f"{name}@tracker.invalid")
    for milestone in MILESTONES:
        admin("milestone", "add", milestone)
    for milestone in MILESTONES * 15:
        report(milestone)
        comment()
    for page in RUNBOOK * 3:
        edit(f"Runbook/{page}")
    edit("Runbook/Draft")


def visit() -> None:
    visits: list[Callable[[], None]] = [
        comment,
        lambda: comment(status="accepted", owner=random.choice(PEOPLE)),
        lambda: comment(status="closed", resolution="fixed"),
        lambda: report("Merlin"),
        lambda: edit(f"Minutes/Week{random.randrange(8)}"),
        search,
    ]
    random.choices(visits, weights=[4, 1, 1, 2, 2, 2])[0]()


def batch_modify() -> None:
    post(
        BatchModifyModule,
        selected_tickets=",".join(map(str, tickets("milestone=Lapwing&status!=closed"))),
        batchmod_value_comment="Out of date.",
        action="resolve",
        action_resolve_resolve_resolution="wontfix",
    )


ACTIONS: dict[str, Callable[[], None]] = {
    "ready": lambda: None,
    "fixtures": fixtures,
    "visit": visit,
    "delete-milestone": lambda: post(MilestoneModule, id="Kestrel", action="delete"),
    "batch-modify": batch_modify,
    "remove-pages": lambda: admin("wiki", "remove", "Runbook/*"),
}


def main() -> None:
    # trac-admin prints to the standard output.
    answers = os.fdopen(os.dup(1), "w", buffering=1)
    os.dup2(2, 1)
    random.seed(1)
    for line in sys.stdin:
        try:
            # As at the start of each request.
            CacheManager(project()).reset_metadata()
            ACTIONS[line.strip()]()
            print("ok", file=answers)
        except Exception as error:
            traceback.print_exc()
            print(json.dumps(f"{error!r:.300}"), file=answers)


if __name__ == "__main__":
    main()
