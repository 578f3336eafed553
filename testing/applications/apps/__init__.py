"""The applications under test."""

from application import Application
from apps.airflow import Airflow
from apps.gitea import Gitea
from apps.mailman import Mailman
from apps.mlflow import MLflow
from apps.roundcube import Roundcube
from apps.trac import Trac
from apps.wordpress import WordPress

APPLICATIONS: list[type[Application]] = [
    WordPress,
    Gitea,
    Airflow,
    Trac,
    Roundcube,
    Mailman,
    MLflow,
]
