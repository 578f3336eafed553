"""WordPress and PHP, unpacked from Debian 12's packages."""

from collections import Counter
from pathlib import Path

from application import DRIVERS, Accident, Application, Driver
from database import Server, Table

PHP = ["php8.2-cli", "php8.2-common", "php8.2-mysql", "libsodium23", "libargon2-1"]


class WordPress(Application):
    name = "wordpress"
    version = "6.1.9"
    accidents = [
        Accident("empty-trash", "deleted", "wp_posts"),
        Accident("delete-user", "deleted", "wp_users", "alice@example.com"),
        Accident("bulk-edit", "updated", "wp_posts", column="post_status"),
        Accident("import-twice", "inserted", "wp_posts", "From the old blog"),
        Accident("delete-category", "deleted", "wp_terms", "Gardening"),
        Accident("spam-comments", "updated", "wp_comments", "frank@example.org"),
        Accident("change-roles", "updated", "wp_usermeta"),
    ]
    counters = r"wp_posts\.comment_count|wp_term_taxonomy\.count"
    seconds_between_visits = 1.8

    def install(self) -> None:
        self.home.mkdir()
        wordpress = f"wordpress={self.version}+dfsg1-0+deb12u1"
        self.run(["apt-get", "download", wordpress, *PHP], cwd=self.home)
        for package in self.home.glob("*.deb"):
            self.run(["dpkg", "-x", package, self.home])
            package.unlink()

    def start(self, visitors: Server, administrator: Server) -> None:
        self._driver(visitors, "installing").ask("install")
        self._visitors = self._driver(visitors)
        self._visitors.ask("fixtures")
        self._administrator = self._driver(administrator)
        self._administrator.ask("ready")

    def visit(self) -> None:
        self._visitors.ask("visit")

    def cause(self, accident: Accident) -> None:
        self._administrator.ask(accident.name)

    def recount(self, tables: dict[str, Table]) -> None:
        published = {
            post["ID"]
            for post in tables["wp_posts"].rows
            if (post["post_type"], post["post_status"]) == ("post", "publish")
        }
        posts = Counter(
            link["term_taxonomy_id"]
            for link in tables["wp_term_relationships"].rows
            if link["object_id"] in published
        )
        for term in tables["wp_term_taxonomy"].rows:
            term["count"] = str(posts[term["term_taxonomy_id"]])

    def _driver(self, server: Server, *arguments: str) -> Driver:
        usr = self.home / "usr"
        php: list[str | Path] = [usr / "bin/php8.2", "-n", "-d", "log_errors=1"]
        for extension in ("mysqlnd", "mysqli", "ctype"):
            php += ["-d", f"extension={usr}/lib/php/20220829/{extension}.so"]
        env = {
            "LD_LIBRARY_PATH": ":".join(map(str, usr.glob("lib/*-linux-gnu"))),
            "ABSPATH": f"{usr}/share/wordpress/",
            "WP_CONTENT_DIR": str(self.work),
            "DB_HOST": f"{server.host}:{server.port}",
            "DB_USER": server.user,
            "DB_PASSWORD": server.password,
            "DB_NAME": self.db,
        }
        return Driver(self, [*php, DRIVERS / "in_wordpress.php", *arguments], env)
