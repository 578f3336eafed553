"""Roundcube and PHP, unpacked from Debian 12's packages. There is no mail server."""

from pathlib import Path
from urllib.parse import quote

from application import DRIVERS, Accident, Application, Driver
from apps.wordpress import PHP
from database import Server

EXTENSIONS = ["php8.2-mbstring", "libonig5", "php8.2-intl", "libicu72"]


class Roundcube(Application):
    name = "roundcube"
    version = "1.6.5"
    accidents = [
        Accident("delete-user", "deleted", "users", "ottoline@webmail.invalid"),
        Accident("replace-contacts", "updated", "contacts", "Quackenbush", column="del"),
        Accident("set-preference", "updated", "users", column="preferences"),
    ]
    counters = r"users\.failed_login_counter"
    seconds_between_visits = 2.0

    def install(self) -> None:
        self.home.mkdir()
        roundcube = f"roundcube-core={self.version}+dfsg-1+deb12u14"
        self.run(["apt-get", "download", roundcube, *PHP, *EXTENSIONS], cwd=self.home)
        for package in self.home.glob("*.deb"):
            self.run(["dpkg", "-x", package, self.home])
            package.unlink()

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
        usr = self.home / "usr"
        php: list[str | Path] = [usr / "bin/php8.2", "-n"]
        for extension in ("mysqlnd", "pdo", "pdo_mysql", "ctype", "iconv", "mbstring", "intl"):
            php += ["-d", f"extension={usr}/lib/php/20220829/{extension}.so"]
        login = f"{server.user}:{quote(server.password, safe='')}@{server.host}:{server.port}"
        env = {
            "LD_LIBRARY_PATH": ":".join(map(str, usr.glob("lib/*-linux-gnu"))),
            "INSTALL_PATH": f"{usr}/share/roundcube/",
            "ROUNDCUBE_CONFIG_DIR": f"{self.home}/etc/roundcube",
            "ROUNDCUBE_DB_DSNW": f"mysql://{login}/{self.db}",
            "ROUNDCUBE_LOG_DIR": str(self.work),
        }
        return Driver(self, [*php, DRIVERS / "in_roundcube.php"], env)
