"""Mailman 3 core from PyPI, in a virtual environment. There is no mail server."""

from pathlib import Path
from urllib.parse import quote

from application import DRIVERS, Accident, Application, Driver
from database import Server

# Mailman asks for READ UNCOMMITTED, which TiDB refuses by default.
OPTIONS = "charset=utf8mb4&init_command=SET+tidb_skip_isolation_level_check=1"
CONFIGURATION = """\
[mailman]
layout: here
[database]
class: mailman.database.mysql.MySQLDatabase
url: {url}
[mta]
incoming: mailman.mta.null.NullMTA
"""


class Mailman(Application):
    name = "mailman"
    version = "3.3.10"
    accidents = [
        Accident("remove-list", "deleted", "mailinglist", "beekeepers"),
        Accident("delete-user", "deleted", "user", "philippa@members.invalid"),
        Accident("sync-members", "deleted", "member", "orchestra"),
        Accident("moderate-members", "updated", "member", column="moderation_action"),
    ]
    counters = (
        r"mailinglist\.(post_id|volume|next_digest_number)"
        r"|member\.(bounce_score|total_warnings_sent)"
    )
    seconds_between_visits = 0.5

    def install(self) -> None:
        self.create_venv()
        requirements = Path(__file__).with_name("mailman-requirements.txt")
        flags = ["--no-deps", "--no-compile", "--disable-pip-version-check"]
        self.run([self.home / "bin/pip", "install", *flags, "-r", requirements])

    def start(self, visitors: Server, administrator: Server) -> None:
        self._visitors = self._driver(visitors, "visitors.cfg")
        self._visitors.ask("fixtures")
        self._administrator = self._driver(administrator, "administrator.cfg")
        self._administrator.ask("ready")

    def visit(self) -> None:
        self._visitors.ask("visit")

    def cause(self, accident: Accident) -> None:
        self._administrator.ask(accident.name)

    def _driver(self, server: Server, file_name: str) -> Driver:
        login = f"{server.user}:{quote(server.password, safe='')}@{server.host}:{server.port}"
        configuration = self.work / file_name
        configuration.touch(mode=0o600)
        url = f"mysql+pymysql://{login}/{self.db}?{OPTIONS}"
        configuration.write_text(CONFIGURATION.format(url=url))
        env = {
            "PYTHONPYCACHEPREFIX": str(self.home / "pycache"),
            "MAILMAN_CONFIG_FILE": str(configuration),
        }
        return Driver(self, [self.home / "bin/python", DRIVERS / "in_mailman.py"], env)
