"""MLflow's tracking store and model registry from PyPI, in a virtual environment."""

from pathlib import Path
from urllib.parse import quote

from application import DRIVERS, Accident, Application, Driver
from database import Server

# MLflow's migrations drop primary keys, which TiDB refuses for clustered ones.
OPTIONS = "init_command=SET+tidb_enable_clustered_index=INT_ONLY"


class MLflow(Application):
    name = "mlflow"
    version = "2.22.5"
    # gc is first, since it would also purge an experiment that is still marked as deleted.
    accidents = [
        Accident("gc", "deleted", "runs"),
        Accident("delete-experiment", "updated", "runs", "churn-baseline", "lifecycle_stage"),
        Accident("delete-traces", "deleted", "trace_info"),
        Accident("archive-versions", "updated", "model_versions", column="current_stage"),
    ]
    # MLflow increments no column.
    counters = ""
    seconds_between_visits = 0.5

    def install(self) -> None:
        self.create_venv()
        requirements = Path(__file__).with_name("mlflow-requirements.txt")
        flags = ["--no-deps", "--no-compile", "--disable-pip-version-check"]
        self.run([self.home / "bin/pip", "install", *flags, "-r", requirements])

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
        env = {
            "PYTHONPYCACHEPREFIX": str(self.home / "pycache"),
            "MLFLOW_TRACKING_URI": f"mysql+pymysql://{login}/{self.db}?{OPTIONS}",
        }
        return Driver(self, [self.home / "bin/python", DRIVERS / "in_mlflow.py"], env)
