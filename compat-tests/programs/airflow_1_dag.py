"""A DAG for Airflow 1.10. As a program, it runs itself on MesosExecutor, which Airflow's settings refuse with SQLite."""

import datetime

from airflow import DAG
from airflow.operators.bash_operator import BashOperator

DAY = datetime.datetime(2020, 1, 1)
dag = DAG("sandbox", start_date=DAY)
BashOperator(task_id="record", bash_command='echo "$MESOS_SANDBOX" >"$AIRFLOW_HOME/result"', dag=dag)

if __name__ == "__main__":
    from airflow.contrib.executors.mesos_executor import MesosExecutor

    dag.run(dag.start_date, dag.start_date, executor=MesosExecutor(), donot_pickle=True)
