"""Reads TiDB by SQL: its clock, and the rows and definitions of a database."""

import json
import os
import re
from dataclasses import dataclass
from importlib import import_module
from typing import Any
from urllib.parse import urlsplit

Row = dict[str, str | None]
Key = tuple[str | None, ...]


@dataclass(frozen=True)
class Server:
    host: str
    port: int
    user: str
    password: str

    @staticmethod
    def parse(url: str) -> "Server":
        parts = urlsplit(url)
        if parts.scheme != "mysql" or not (parts.hostname and parts.port and parts.username):
            raise ValueError(f"{url} is not mysql://USER@HOST:PORT")
        password = os.environ.get("Reparo_LIVE_DB_PASSWORD", "")
        return Server(parts.hostname, parts.port, parts.username, password)

    @property
    def url(self) -> str:
        return f"mysql://{self.user}@{self.host}:{self.port}"


@dataclass
class Table:
    definition: set[str]
    types: dict[str, str]
    primary_key: list[str]
    rows: list[Row]

    def key(self, row: Row) -> Key:
        return tuple(row.get(column) for column in self.primary_key or self.types)


@dataclass
class Snapshot:
    ts: int
    tables: dict[str, Table]


def seconds(ts: int) -> float:
    """The Unix time of a TSO."""
    return (ts >> 18) / 1000


def canonical(value: Any, column_type: str) -> str | None:
    """One form for a value from SQL and from reparo's JSON. A JSON value must be parsed."""
    if value is None:
        return None
    if column_type == "json":
        return json.dumps(value, sort_keys=True)
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, dict):
        return str(value["hex"])
    if column_type == "float":
        return f"{float(value):.6g}"
    return str(float(value) if column_type == "double" else value)


class Session:
    def __init__(self, server: Server) -> None:
        # With a plain import, mypy demands stubs. Without converters, values stay texts.
        self._connection = import_module("pymysql").connect(
            host=server.host,
            port=server.port,
            user=server.user,
            password=server.password,
            autocommit=True,
            conv={},
        )
        self.query("SET time_zone = '+00:00'")

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        with self._connection.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall())

    def now(self) -> int:
        return int(self.query("SHOW MASTER STATUS")[0][1])

    def pd(self) -> str:
        rows = self.query("SELECT instance FROM information_schema.cluster_info WHERE type = 'pd'")
        return f"pd://{rows[0][0]}"

    def snapshot(self, db: str) -> Snapshot:
        self.query("BEGIN")
        ts = int(self.query("SELECT @@tidb_current_ts")[0][0])
        names = [name for name, in self.query(f"SHOW TABLES FROM `{db}`")]
        tables = {name: self._table(f"`{db}`.`{name}`") for name in names}
        self.query("ROLLBACK")
        return Snapshot(ts, tables)

    def create_table(self, name: str) -> str:
        """The statement, without the next id."""
        return re.sub(r" AUTO_INCREMENT=\d+", "", self.query(f"SHOW CREATE TABLE {name}")[0][1])

    def _table(self, name: str) -> Table:
        lines = self.create_table(name).splitlines()
        columns = self.query(f"SHOW COLUMNS FROM {name}")
        types = {column[0]: re.split(r"\W", column[1])[0] for column in columns}
        rows = [
            {
                column: canonical(json.loads(value) if kind == "json" and value else value, kind)
                for (column, kind), value in zip(types.items(), values)
            }
            for values in self.query(f"SELECT * FROM {name}")
        ]
        primary_key = [column[0] for column in columns if column[3] == "PRI"]
        return Table({line.strip(" ,") for line in lines}, types, primary_key, rows)
