"""Runs inside MLflow. Each line of input names an action.

Accidents are commands of `mlflow`, or scripts that use its client. Visitors use the client, too,
except for traces, which they write to the store as the tracking server does.
"""

import os
import random
import time
from functools import cache
from typing import Any, Callable

from mlflow import MlflowClient
from mlflow.cli import cli
from mlflow.entities import Metric, Param
from mlflow.entities.trace_status import TraceStatus
from mlflow.store.tracking.dbmodels.initial_models import SqlMetric
from mlflow.tracking import _get_store
from sqlalchemy import Float

from protocol import serve

DATABASE = os.environ["MLFLOW_TRACKING_URI"]
PEOPLE = ["anouk", "bashir", "catalina", "dmitri", "esi"]
BUSY_EXPERIMENTS = ["demand-forecast", "fraud-scoring"]
TRACED_EXPERIMENTS = ["support-bot", "search-assistant"]
MODELS = ["ranker-web", "ranker-mobile", "ranker-legacy", "spam-filter"]
DAY_MS = 86_400_000

# The next step of each run that is in progress.
steps: dict[str, int] = {}


@cache
def client() -> Any:
    return MlflowClient()


@cache
def experiment(name: str) -> str:
    return str(client().get_experiment_by_name(name).experiment_id)


def command(*words: str) -> None:
    cli.main(words, standalone_mode=False)


def now_ms() -> int:
    return int(time.time() * 1000)


def metrics(step: int) -> list[Any]:
    return [Metric(key, random.random(), now_ms(), step) for key in ("loss", "accuracy")]


def start_run(name: str, epochs: int = 0) -> str:
    run = client().create_run(experiment(name), tags={"mlflow.user": random.choice(PEOPLE)})
    params = [Param("depth", str(random.randint(2, 12))), Param("seed", str(random.randrange(99)))]
    history = [metric for step in range(epochs) for metric in metrics(step)]
    client().log_batch(run.info.run_id, metrics=history, params=params)
    return str(run.info.run_id)


def finished_run(name: str) -> str:
    run = start_run(name, epochs=3)
    client().set_terminated(run)
    return run


def train() -> None:
    """Advances one of three concurrent training jobs."""
    if len(steps) < 3:
        steps[start_run(random.choice(BUSY_EXPERIMENTS))] = 0
    elif steps[run := random.choice(list(steps))] < 5:
        client().log_batch(run, metrics=metrics(steps[run]))
        steps[run] += 1
    else:
        del steps[run]
        client().set_terminated(run, random.choice(["FINISHED", "FINISHED", "FAILED"]))


def recent_run() -> str:
    experiments = [experiment(name) for name in BUSY_EXPERIMENTS]
    runs = client().search_runs(experiments, "attributes.status = 'FINISHED'", max_results=5)
    return str(random.choice(runs).info.run_id)


def discard_failed_run() -> None:
    experiments = [experiment(name) for name in BUSY_EXPERIMENTS]
    for run in client().search_runs(experiments, "attributes.status = 'FAILED'", max_results=1):
        client().delete_run(run.info.run_id)


def trace(name: str, age_ms: int = 0) -> None:
    store, start = _get_store(), now_ms() - age_ms
    info = store.start_trace(experiment(name), start, {}, {"mlflow.traceName": "answer"})
    question = {"mlflow.traceInputs": f'{{"question": "Where is order {random.randrange(9999)}?"}}'}
    end = start + random.randint(50, 900)
    store.end_trace(info.request_id, end, TraceStatus.OK, question, {"user": random.choice(PEOPLE)})


def register(model: str) -> str:
    run = recent_run()
    tags = {"validated": "no"}
    return str(client().create_model_version(model, f"models/{run}", run, tags).version)


def describe_version() -> None:
    description = f"Checked by {random.choice(PEOPLE)}: AUC {random.uniform(0.7, 0.99):.3f}."
    client().update_model_version(random.choice(MODELS), str(random.randint(1, 4)), description)


def fixtures() -> None:
    # A migration widens this primary key column, which TiDB refuses. Start with its final type.
    SqlMetric.__table__.c.value.type = Float(precision=53)
    for name in [*BUSY_EXPERIMENTS, *TRACED_EXPERIMENTS, "churn-baseline", "price-elasticity"]:
        client().create_experiment(name, tags={"team": random.choice(["growth", "risk"])})
    for name in BUSY_EXPERIMENTS * 3 + ["churn-baseline"] * 10:
        finished_run(name)
    for _ in range(8):
        client().delete_run(finished_run("price-elasticity"))
    for days in range(20):
        trace("support-bot", days * DAY_MS)
    for model in MODELS:
        client().create_registered_model(model)
        for stage in ("Archived", "Production", "Staging", "Staging"):
            client().transition_model_version_stage(model, register(model), stage)


def visit() -> None:
    visits: list[Callable[[], object]] = [
        train,
        lambda: trace(random.choice(TRACED_EXPERIMENTS)),
        lambda: client().set_tag(recent_run(), "reviewer", random.choice(PEOPLE)),
        discard_failed_run,
        lambda: register(random.choice(MODELS)),
        describe_version,
    ]
    random.choices(visits, weights=[20, 6, 2, 1, 1, 1])[0]()


def ready() -> None:
    client().search_registered_models()


def delete_traces() -> None:
    """A retention job that subtracts 30 days in seconds from a time in milliseconds."""
    client().delete_traces(experiment("support-bot"), max_timestamp_millis=now_ms() - 30 * 86_400)


def archive_versions() -> None:
    """A script that was meant for ranker-legacy only."""
    for version in client().search_model_versions("name LIKE 'ranker-%'"):
        if version.current_stage != "Archived":
            client().transition_model_version_stage(version.name, version.version, "Archived")


ACTIONS: dict[str, Callable[[], object]] = {
    "ready": ready,
    "fixtures": fixtures,
    "visit": visit,
    # Without --older-than, it also purges runs that their owners still want to restore.
    "gc": lambda: command("gc", "--backend-store-uri", DATABASE),
    "delete-experiment": lambda: command(
        "experiments", "delete", "--experiment-id", experiment("churn-baseline")
    ),
    "delete-traces": delete_traces,
    "archive-versions": archive_versions,
}

if __name__ == "__main__":
    serve(ACTIONS)
