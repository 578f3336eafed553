"""The DAGs of the test: each has three tasks in a row, which leave an XCom."""

import random
from datetime import datetime

from airflow import DAG
from airflow.models.baseoperator import chain
from airflow.operators.python import PythonOperator


def work() -> int:
    return random.randrange(10**6)


for name in ("monthly_invoices", "customer_export", "sync_orders", "sync_stock", "sync_prices"):
    with DAG(name, start_date=datetime(2020, 1, 1), tags=["etl"], is_paused_upon_creation=False):
        steps = ("extract", "transform", "load")
        chain(*(PythonOperator(task_id=step, python_callable=work) for step in steps))
