"""Airflow from PyPI, in a virtual environment."""

import os
import shutil
from pathlib import Path
from urllib.parse import quote

from application import DRIVERS, Accident, Application, Driver
from database import Server


class Airflow(Application):
    name = "airflow"
    version = "2.10.5"
    accidents = [
        Accident("delete-dag", "deleted", "dag", "monthly_invoices"),
        Accident("clear-tasks", "updated", "task_instance", "customer_export"),
        Accident("import-variables", "inserted", "variable", "staging"),
        Accident("pause-dags", "updated", "dag", column="is_paused"),
        Accident("db-clean", "deleted", "dag_run"),
        Accident("downgrade", "dropped", "task_instance_history"),
    ]
    counters = r"task_instance\.try_number"
    audit_logs = ("log",)
    seconds_between_visits = 4.0

    def install(self) -> None:
        self.create_venv()
        requirements = Path(__file__).with_name("airflow-requirements.txt")
        flags = ["--no-deps", "--no-compile", "--disable-pip-version-check"]
        self.run([self.home / "bin/pip", "install", *flags, "-r", requirements])

    def start(self, visitors: Server, administrator: Server) -> None:
        (self.work / "dags").mkdir()
        shutil.copy(DRIVERS / "airflow_dags.py", self.work / "dags")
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
            "PATH": os.defpath,
            "AIRFLOW_HOME": str(self.work),
            "AIRFLOW__CORE__HOSTNAME_CALLABLE": "socket.gethostname",
            "AIRFLOW__CORE__LOAD_EXAMPLES": "False",
            "AIRFLOW__CORE__FERNET_KEY": "",
            "AIRFLOW__DATABASE__SQL_ALCHEMY_CONN": f"mysql+pymysql://{login}/{self.db}",
            # TiDB does not know the name utf8mb3_bin, nor SKIP LOCKED.
            "AIRFLOW__DATABASE__SQL_ENGINE_COLLATION_FOR_IDS": "utf8_bin",
            "AIRFLOW__SCHEDULER__USE_ROW_LEVEL_LOCKING": "False",
            "AIRFLOW__LOGGING__LOGGING_LEVEL": "WARNING",
            "AIRFLOW__USAGE_DATA_COLLECTION__ENABLED": "False",
        }
        return Driver(self, [self.home / "bin/python", DRIVERS / "in_airflow.py"], env)
