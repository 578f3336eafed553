"""Runs inside Airflow. Each line of input names an action.

Accidents are commands of Airflow's CLI. Visitors call what its scheduler and its workers call.
"""

import json
import os
import random
import shlex
import sys
import traceback
from datetime import datetime, timedelta, timezone
from functools import cache
from pathlib import Path
from typing import Any, Callable

from airflow import settings
from airflow.cli.cli_parser import get_parser
from airflow.jobs.job import Job
from airflow.models import DagBag, DagRun, Variable
from airflow.utils.types import DagRunType
from sqlalchemy import event
from sqlalchemy.engine import Engine

BUSY_DAGS = ["sync_orders", "sync_stock", "sync_prices"]


def adapt_to_tidb(statement: str, parameters: Any, **_: Any) -> tuple[str, Any]:
    """TiDB lacks one collation of Airflow's schema."""
    return statement.replace("latin1_general_cs", "latin1_bin"), parameters


def cli(command: str) -> None:
    # Airflow's audit log has sys.argv.
    sys.argv = ["airflow", *shlex.split(command)]
    arguments = get_parser().parse_args()
    arguments.func(arguments)


def days_ago(days: int) -> datetime:
    return datetime.now(timezone.utc) - timedelta(days)


@cache
def dags() -> Any:
    return DagBag().dags


@cache
def scheduler() -> Any:
    job = Job(job_type="SchedulerJob", heartrate=0)
    job.prepare_for_execution()
    return job


def trigger(name: str, when: datetime) -> Any:
    return dags()[name].create_dagrun(
        "running", when, start_date=when, run_type=DagRunType.MANUAL, data_interval=(when, when)
    )


def advance(run: Any) -> bool:
    """Runs the next task, if there is one."""
    run.dag = dags()[run.dag_id]
    ready, _ = run.update_state()
    run.schedule_tis(ready)
    for task in ready:
        task.refresh_from_db()
        task.set_state("queued")
        task.run()
        if task.state != "success":
            raise RuntimeError(f"{task} has not run")
    return bool(ready)


def import_variables(stage: str) -> None:
    values = {f"service_{n}_url": f"https://{stage}.invalid/{n}" for n in range(25)}
    Path("variables.json").write_text(json.dumps(values))
    cli("variables import variables.json")


def fixtures() -> None:
    cli("db migrate")
    cli("dags reserialize")
    import_variables("production")
    for name in dags():
        for age in range(3 if name in BUSY_DAGS else 8, 0, -1):
            run = trigger(name, days_ago(7 * age))
            while advance(run):
                pass


def visit() -> None:
    scheduler().heartbeat(lambda session: None)
    name = random.choice(BUSY_DAGS)
    if not (running := DagRun.find(name, state="running")):
        dags()[name].sync_to_db()
        trigger(name, days_ago(0))
    elif not advance(running[0]):
        Variable.set(f"{name}_watermark", running[0].run_id)


ACTIONS: dict[str, Callable[[], None]] = {
    "ready": lambda: None,
    "fixtures": fixtures,
    "visit": visit,
    "delete-dag": lambda: cli("dags delete monthly_invoices --yes"),
    "clear-tasks": lambda: cli("tasks clear customer_export --yes"),
    "import-variables": lambda: import_variables("staging"),
    "pause-dags": lambda: cli("dags pause --treat-dag-id-as-regex . --yes"),
    "db-clean": lambda: cli(
        f"db clean --clean-before-timestamp {days_ago(3).date()} --skip-archive --yes"
    ),
    "downgrade": lambda: cli("db downgrade --to-version 2.9.2 --yes"),
}


def main() -> None:
    # Airflow prints to the standard output.
    answers = os.fdopen(os.dup(1), "w", buffering=1)
    os.dup2(2, 1)
    random.seed(1)
    event.listen(Engine, "before_cursor_execute", adapt_to_tidb, retval=True, named=True)
    for line in sys.stdin:
        try:
            ACTIONS[line.strip()]()
            print("ok", file=answers)
        except Exception as error:
            traceback.print_exc(limit=8, chain=False)
            print(json.dumps(f"{error!r:.300}"), file=answers)
        settings.Session.remove()


if __name__ == "__main__":
    main()
