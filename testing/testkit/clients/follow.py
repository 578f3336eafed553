"""Prints each row change in the binlog at a port as one line of JSON, in the form of Debezium."""

import json
import sys

from pymysqlreplication import BinLogStreamReader
from pymysqlreplication.row_event import DeleteRowsEvent, UpdateRowsEvent, WriteRowsEvent


def follow(port: int) -> None:
    login = {"host": "127.0.0.1", "port": port, "user": "repl", "password": "secret"}
    kinds = [DeleteRowsEvent, UpdateRowsEvent, WriteRowsEvent]
    for event in BinLogStreamReader(login, server_id=77, blocking=True, only_events=kinds):
        for row in event.rows:
            change = {"before": row.get("before_values"), "after": row.get("after_values")}
            if "values" in row:
                change["before" if isinstance(event, DeleteRowsEvent) else "after"] = row["values"]
            print(json.dumps({**change, "source": {"table": event.table}}, default=str), flush=True)


if __name__ == "__main__":
    follow(int(sys.argv[1]))
