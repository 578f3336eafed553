"""Runs inside Mailman. Each line of input names an action.

Accidents are commands of `mailman`, or requests to its REST API. Visitors use that API, or call
what the queue runners call. No runner is started, so notices stay in the queue directory.
"""

import random
from base64 import b64encode
from functools import cache
from itertools import count
from pathlib import Path
from typing import Any, Callable

from falcon.testing import TestClient
from mailman.commands.cli_lists import remove
from mailman.commands.cli_syncmembers import syncmembers
from mailman.config import config
from mailman.core.initialize import initialize
from mailman.database.transaction import transaction
from mailman.email.message import Message
from mailman.interfaces.bounce import IBounceProcessor
from mailman.interfaces.listmanager import IListManager
from zope.component import getUtility

from protocol import serve

DOMAIN = "lists.invalid"
BUSY_LISTS = ["announce", "cyclists", "gardeners"]
PEOPLE = ["amara", "benedikt", "chiyo", "dorian", "eilidh", "farouk", "greta", "hemi", "ines"]
PEOPLE += ["jovan", "kalani", "lorcan"]

serial = count(1)
# The subscriptions that visitors have made, and may end.
newcomers: list[str] = []


@cache
def api() -> Any:
    """Calls the WSGI application directly, without a socket."""
    # The import fails before initialize().
    from mailman.rest.wsgiapp import make_application

    login = f"{config.webservice.admin_user}:{config.webservice.admin_pass}"
    headers = {"Authorization": f"Basic {b64encode(login.encode()).decode()}"}
    application = make_application()
    # Falcon's client inspects the signature, which a decorator of Mailman's hides.
    return TestClient(lambda environ, respond: application(environ, respond), headers=headers)


def rest(method: str, path: str, **fields: str) -> Any:
    response = api().simulate_request(method, f"/3.1/{path}", json=fields or None)
    if response.status_code >= 400:
        raise RuntimeError(f"{method} {path}: {response.status} {response.text}")
    return response


def address(person: str) -> str:
    return f"{person}@members.invalid"


def mailing_list(name: str) -> Any:
    return getUtility(IListManager).get(f"{name}@{DOMAIN}")


def subscribe(name: str, person: str, role: str = "member") -> str:
    response = rest(
        "POST",
        "members",
        list_id=f"{name}.{DOMAIN}",
        subscriber=address(person),
        display_name=person.title(),
        role=role,
        pre_verified="true",
        pre_confirmed="true",
        pre_approved="true",
        send_welcome_message="false",
    )
    return f"members/{response.headers['location'].rpartition('/')[2]}"


def any_member() -> str:
    path = f"lists/{random.choice(BUSY_LISTS)}.{DOMAIN}/member/{address(random.choice(PEOPLE))}"
    return f"members/{rest('GET', path).json['member_id']}"


def message() -> Any:
    mail = Message()
    mail["Message-ID"] = f"<{next(serial)}@members.invalid>"
    return mail


def post() -> None:
    with transaction():
        handler = config.handlers["after-delivery"]
        handler.process(mailing_list(random.choice(BUSY_LISTS)), message(), {})


def bounce() -> None:
    processor, person = getUtility(IBounceProcessor), address(random.choice(PEOPLE))
    with transaction():
        event = processor.register(mailing_list(random.choice(BUSY_LISTS)), person, message())
    processor.process_event(event)


def join() -> None:
    newcomers.append(subscribe(random.choice(BUSY_LISTS), f"reader{next(serial)}"))


def leave() -> None:
    if newcomers:
        rest("DELETE", newcomers.pop(random.randrange(len(newcomers))))


def change_delivery() -> None:
    mode = random.choice(["regular", "mime_digests", "plaintext_digests"])
    rest("PATCH", f"{any_member()}/preferences", delivery_mode=mode)


def change_name() -> None:
    person = random.choice(PEOPLE)
    name = f"{person.title()} {random.choice(['Adeyemi', 'Novak', 'Quispe', 'Sato'])}"
    rest("PATCH", f"users/{address(person)}", display_name=name)


def fixtures() -> None:
    rest("POST", "domains", mail_host=DOMAIN)
    for name in [*BUSY_LISTS, "beekeepers", "orchestra"]:
        rest("POST", "lists", fqdn_listname=f"{name}@{DOMAIN}")
        for person in PEOPLE:
            subscribe(name, person)
        subscribe(name, random.choice(PEOPLE), "owner")
    rest("POST", f"lists/beekeepers.{DOMAIN}/bans", email="honey@spam.invalid")
    rest("POST", f"lists/beekeepers.{DOMAIN}/header-matches", header="x-spam", pattern="yes")
    rest("PATCH", f"lists/beekeepers.{DOMAIN}/config", acceptable_aliases=f"bees@{DOMAIN}")
    subscribe("announce", "philippa")
    subscribe("gardeners", "philippa")
    subscribe("gardeners", "philippa", "moderator")
    user = f"users/{address('philippa')}"
    rest("POST", f"{user}/addresses", email="philippa@work.invalid")
    rest("POST", f"{user}/preferred_address", email=address("philippa"))


def visit() -> None:
    visits = [post, join, leave, change_delivery, change_name, bounce]
    random.choices(visits, weights=[8, 2, 1, 3, 1, 1])[0]()


def sync_members() -> None:
    """The file belongs to another list, so the command replaces all members."""
    roster = Path("roster.txt")
    roster.write_text("".join(f"{address(person)}\n" for person in ("rasmus", "sunniva", "teo")))
    syncmembers.main([str(roster), f"orchestra@{DOMAIN}"], standalone_mode=False)


def moderate_members() -> None:
    """A script that was meant for the announcement list."""
    for member in rest("GET", f"lists/cyclists.{DOMAIN}/roster/member").json["entries"]:
        rest("PATCH", f"members/{member['member_id']}", moderation_action="reject")


ACTIONS: dict[str, Callable[[], object]] = {
    "ready": lambda: rest("GET", "lists"),
    "fixtures": fixtures,
    "visit": visit,
    "remove-list": lambda: remove.main([f"beekeepers@{DOMAIN}"], standalone_mode=False),
    "delete-user": lambda: rest("DELETE", f"users/{address('philippa')}"),
    "sync-members": sync_members,
    "moderate-members": moderate_members,
}

if __name__ == "__main__":
    initialize()
    serve(ACTIONS)
