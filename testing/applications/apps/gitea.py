"""Gitea from conda-forge. Two servers share the database, and are driven by their REST API."""

import base64
import json
import os
import random
import secrets
import shutil
import socket
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from application import Accident, Application, RequestFailed
from database import Server, Session

PASSWORD = secrets.token_hex()
USERS = ["bob", "carol", "dave", "erin", "miriam"]
REPOSITORIES = ["acme/website", "acme/backend", "acme/billing", "skunkworks/rocket", "miriam/notes"]
LABELS = ["bug", "feature", "needs-triage"]
ISSUES = 12
SETTINGS = """\
WORK_PATH = {folder}
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = mysql
HOST = {server.host}:{server.port}
USER = {server.user}
PASSWD = `{server.password}`
NAME = {db}
CONN_MAX_LIFETIME = 1h
AUTO_MIGRATION = false
[repository]
ROOT = {folder.parent}/repositories
[security]
INSTALL_LOCK = true
DISABLE_WEBHOOKS = true
; Each request has the password, so its hash is cheap.
PASSWORD_HASH_ALGO = pbkdf2$100$50
[cron.update_checker]
ENABLED = false
[mirror]
ENABLED = false
[indexer]
ISSUE_INDEXER_TYPE = db
[queue]
TYPE = channel
[oauth2]
ENABLED = false
[log]
LEVEL = Warn
"""


class Api:
    def __init__(self, port: int) -> None:
        self._port = port

    def __call__(self, method: str, path: str, by: str = "boss", **body: Any) -> Any:
        login = base64.b64encode(f"{by}:{PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        with closing(HTTPConnection("127.0.0.1", self._port, timeout=300)) as http:
            http.request(method, f"/api/v1/{path}", json.dumps(body), headers)
            response = http.getresponse()
            text = response.read().decode()
        if response.status >= 300:
            raise RequestFailed(f"{method} {path}: {response.status} {text:.200}")
        return json.loads(text or "null")


class Gitea(Application):
    name = "gitea"
    version = "1.25.5"
    accidents = [
        Accident("delete-label", "deleted", "label", "needs-triage"),
        Accident("delete-issue", "deleted", "issue", "Roadmap for next year"),
        Accident("close-issues", "updated", "issue", column="is_closed"),
        Accident("purge-user", "deleted", "user", "miriam@example.com"),
        Accident("delete-repository", "deleted", "repository", "billing"),
        Accident("delete-organisation", "deleted", "user", "skunkworks"),
        Accident("delete-team", "deleted", "team"),
    ]
    counters = r"\w+\.num_\w+"
    seconds_between_visits = 2.0

    def install(self) -> None:
        channel = ["--override-channels", "-c", "conda-forge"]
        self.run(["micromamba", "create", "-y", "-p", self.home, *channel, f"gitea={self.version}"])

    def start(self, visitors: Server, administrator: Server) -> None:
        self._random = random.Random(1)
        env = {"PATH": f"{self.home}/bin:{os.defpath}", "HOME": str(self.work)}
        self._options: dict[str, Any] = {"env": env}
        if os.getuid() == 0:  # Gitea does not run as root.
            self._options["user"] = "nobody"
        gitea, self._visitors = self._configure("visitors", visitors)
        self._migrate(gitea, Session(visitors))
        boss = ["--admin", "--username=boss", "--email=boss@example.com", f"--password={PASSWORD}"]
        self.run([*gitea, "admin", "user", "create", *boss], **self._options)
        self._serve(gitea, self._visitors)
        self._make_fixtures()
        gitea, self._administrator = self._configure("administrator", administrator)
        self._serve(gitea, self._administrator)

    def visit(self) -> None:
        api, choose = self._visitors, self._random.choice
        user, repository = choose(USERS), choose(REPOSITORIES + 2 * REPOSITORIES[:2])
        issue = f"repos/{repository}/issues/{self._random.randint(1, ISSUES)}"
        dice, number = self._random.randrange(100), self._random.randrange(10**6)
        if dice < 45:
            api("POST", f"{issue}/comments", user, body=f"It also fails in build {number}.")
        elif dice < 60:
            api("POST", f"repos/{repository}/issues", user, title=f"Error {number}")
        elif dice < 70:
            api("PATCH", issue, user, state=choose(["open", "closed"]))
        elif dice < 80:
            api("PUT", f"{issue}/labels", user, labels=[choose(LABELS)])
        elif dice < 90:
            api("POST", f"{issue}/reactions", user, content=choose(["+1", "heart", "eyes"]))
        else:
            api(choose(["PUT", "DELETE"]), f"user/starred/{repository}", user)

    def cause(self, accident: Accident) -> None:
        api = self._administrator
        match accident.name:
            case "delete-label":
                labels = {label["name"]: label["id"] for label in api("GET", "orgs/acme/labels")}
                api("DELETE", f"orgs/acme/labels/{labels['needs-triage']}")
            case "delete-issue":
                api("DELETE", f"repos/acme/website/issues/{self._roadmap}")
            case "close-issues":
                for issue in api("GET", "repos/acme/backend/issues?state=open"):
                    api("PATCH", f"repos/acme/backend/issues/{issue['number']}", state="closed")
            case "purge-user":
                api("DELETE", "admin/users/miriam?purge=true")
            case "delete-repository":
                api("DELETE", "repos/acme/billing")
            case "delete-organisation":
                # Gitea deletes only an empty organisation.
                api("DELETE", "repos/skunkworks/rocket")
                api("DELETE", "orgs/skunkworks")
            case "delete-team":
                api("DELETE", f"teams/{self._teams['acme']}")

    def _configure(self, role: str, server: Server) -> tuple[list[str | Path], Api]:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        folder, settings = self.work / role, self.work / role / "app.ini"
        folder.mkdir(mode=0o700)
        settings.write_text(SETTINGS.format(folder=folder, port=port, server=server, db=self.db))
        if user := self._options.get("user"):
            for path in (self.work, folder, settings):
                shutil.chown(path, user)
        return [self.home / "bin/gitea", "--work-path", folder, "--config", settings], Api(port)

    def _migrate(self, gitea: list[str | Path], sql: Session) -> None:
        """Gitea adds its indexes one by one, for minutes. So later runs copy the first's tables."""
        schema = self.home / "schema.json"
        sql.query(f"USE `{self.db}`")
        for statement in json.loads(schema.read_text()) if schema.exists() else []:
            sql.query(statement)
        self.run([*gitea, "migrate"], **self._options)
        if not schema.exists():
            tables = [sql.create_table(f"`{name}`") for name, in sql.query("SHOW TABLES")]
            schema.write_text(json.dumps(tables))

    def _serve(self, gitea: list[str | Path], api: Api) -> None:
        process = self.spawn([*gitea, "web"], stdout=self.log, **self._options)
        deadline = time.monotonic() + 300
        while process.poll() is None and time.monotonic() < deadline:
            with suppress(ConnectionError):
                api("GET", "version")
                return
            time.sleep(0.5)
        raise RuntimeError("Gitea has not started")

    def _make_fixtures(self) -> None:
        api = self._visitors
        for user in USERS:
            login: dict[str, Any] = {"password": PASSWORD, "must_change_password": False}
            api("POST", "admin/users", username=user, email=f"{user}@example.com", **login)
        api("PUT", "user/following/miriam", "bob")
        api("PUT", "user/following/carol", "miriam")
        self._teams = {name: self._make_organisation(name) for name in ("acme", "skunkworks")}
        for repository in REPOSITORIES:
            self._make_repository(repository)
        issues = "repos/acme/website/issues"
        roadmap = api("POST", issues, "bob", title="Roadmap for next year", assignees=["carol"])
        self._roadmap = roadmap["number"]
        for number, user in enumerate(2 * USERS):
            api("POST", f"{issues}/{self._roadmap}/comments", user, body=f"Wish {number}")

    def _make_organisation(self, name: str) -> int:
        """Returns the id of its team."""
        api = self._visitors
        api("POST", "orgs", username=name)
        team = api(
            "POST",
            f"orgs/{name}/teams",
            name="developers",
            permission="write",
            units=["repo.code", "repo.issues"],
            includes_all_repositories=True,
        )
        for user in USERS:
            api("PUT", f"teams/{team['id']}/members/{user}")
        for label in LABELS:
            api("POST", f"orgs/{name}/labels", name=label, color="#336699")
        return int(team["id"])

    def _make_repository(self, repository: str) -> None:
        api, choose = self._visitors, self._random.choice
        owner, name = repository.split("/")
        api("POST", f"admin/users/{owner}/repos", name=name)
        labels = api("GET", f"orgs/{owner}/labels") if owner in self._teams else []
        milestone = api("POST", f"repos/{repository}/milestones", title="1.0")["id"]
        for user in USERS[2:]:
            api("PUT", f"user/starred/{repository}", user)
        for number in range(1, ISSUES + 1):
            issues, title = f"repos/{repository}/issues", f"Task {number}"
            ids = [choose(labels)["id"]] if labels else []
            api("POST", issues, choose(USERS), title=title, labels=ids, milestone=milestone)
            api("POST", f"{issues}/{number}/comments", choose(USERS), body="I can confirm this.")
