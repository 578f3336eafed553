"""Trac from PyPI, in a virtual environment."""

from urllib.parse import quote

from application import DRIVERS, Accident, Application, Driver
from database import Server

REQUIREMENTS = ["Jinja2==3.1.6", "MarkupSafe==3.0.4", "PyMySQL==1.1.1", "setuptools==75.8.0"]


class Trac(Application):
    name = "trac"
    version = "1.6"
    accidents = [
        Accident("delete-milestone", "deleted", "milestone", "Kestrel"),
        Accident("batch-modify", "updated", "ticket", column="resolution"),
        Accident("remove-pages", "deleted", "wiki", "Runbook/Failover"),
    ]
    counters = r"cache\.generation"
    seconds_between_visits = 2.0

    def install(self) -> None:
        self.create_venv()
        flags = ["--no-deps", "--no-compile", "--disable-pip-version-check"]
        self.run([self.home / "bin/pip", "install", *flags, f"Trac=={self.version}", *REQUIREMENTS])

    def start(self, visitors: Server, administrator: Server) -> None:
        self._visitors = self._driver(visitors)
        self._visitors.ask("fixtures")
        self._administrator = self._driver(administrator)
        self._administrator.ask("ready")

    def visit(self) -> None:
        self._visitors.ask("visit")

    def cause(self, accident: Accident) -> None:
        self._administrator.ask(accident.name)

    def _driver(self, server: Server) -> Driver:
        login = f"{server.user}:{quote(server.password, safe='')}@{server.host}:{server.port}"
        env = {"DATABASE": f"mysql://{login}/{self.db}"}
        return Driver(self, [self.home / "bin/python", DRIVERS / "in_trac.py"], env)
