"""PySpark 3.5.8 (PyPI): its scheduler for Mesos on our libmesos.so, as unmodified applications."""
import shutil
import subprocess

from harness import jvm_packages
from harness.cluster import CACHE, REPOSITORY, plain_environment, scratch
from harness.java import LIBRARY

VENV = CACHE / "pyspark-venv"
HOME = next(VENV.glob("lib/python*/site-packages/pyspark"), None)
PROGRAMS = REPOSITORY / "compat-tests/programs"
#: Small, so that two applications fit beside each other.
SETTINGS = {"spark.mesos.executor.home": HOME, "spark.executor.memory": "512m", "spark.cores.max": 2, "spark.ui.enabled": "false"}
SUM = "sum 500000500000\n"


def environment():
    return dict(plain_environment(), MESOS_NATIVE_JAVA_LIBRARY=str(LIBRARY), LIBPROCESS_IP="127.0.0.1", SPARK_LOCAL_IP="127.0.0.1",
                PYSPARK_PYTHON=str(VENV / "bin/python"), JAVA_HOME=str(jvm_packages.java_for_spark()))


class Program:
    """A program of Spark's; `output` is what it printed so far, `log` what it logged."""

    def __init__(self, name, *arguments, venv=VENV, **variables):
        self.directory = scratch("spark")
        with open(self.directory / "output", "w") as out, open(self.directory / "log", "w") as log:
            self.process = subprocess.Popen([str(c) for c in (venv / "bin" / name, *arguments)], stdout=out, stderr=log,
                                            env=environment() | variables, start_new_session=True)

    @property
    def output(self):
        return (self.directory / "output").read_text()

    @property
    def log(self):
        return (self.directory / "log").read_text()

    def result(self, seconds=180):
        """What it printed, once it ended well."""
        try:
            status = self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"it did not end within {seconds} s:\n{self.log[-4000:]}") from None
        assert status == 0, self.log[-4000:]
        return self.output

    def close(self):
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self.directory)


def options(settings):
    java = {"spark.executorEnv.JAVA_HOME": jvm_packages.java_for_spark()}
    return [word for name, value in (SETTINGS | java | settings).items() for word in ("--conf", f"{name}={value}")]


def application(master, program, *arguments, **settings):
    """A program given to spark-submit."""
    return Program("spark-submit", "--master", f"mesos://{master}", *options(settings), program, *arguments)
