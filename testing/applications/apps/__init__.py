"""The applications under test."""

from application import Application
from apps.airflow import Airflow
from apps.gitea import Gitea
from apps.wordpress import WordPress

APPLICATIONS: list[type[Application]] = [WordPress, Gitea, Airflow]
