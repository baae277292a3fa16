"""What the checks with Kafka's own programs, Flink and Sarama share. The user supplies those."""
import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator, Mapping
from typing import Any

import confluent_kafka
from _background import Child
from _cluster import last_lines

PATIENCE = 180
VARIABLES = {
    "KAFKA_HOME": "the folder of an unpacked distribution of Kafka 4",
    "FLINK_LIB": "a folder with the jars of Flink 2, its Kafka connector, and Kafka's clients",
    "SARAMA_BUILD": "a command that builds a Go program with Sarama if OUTPUT and FILE.go are"
    " appended, such as `go -C MODULE build -o`",
}


def supplied(variable: str) -> str:
    assert os.environ.get(variable), f"set {variable} to {VARIABLES[variable]}"
    return os.environ[variable]


def write_properties(path: pathlib.Path, settings: Mapping[str, object]) -> pathlib.Path:
    path.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    return path


class Program(Child):
    """A process that appends its output to a log, and is killed at the end of a `with` block."""

    def __init__(self, log: pathlib.Path, *words: object) -> None:
        self.log = log
        environment = os.environ | {"LOG_DIR": str(log.parent)}  # Kafka's scripts read LOG_DIR
        with log.open("a") as file:
            line = list(map(str, words))
            super().__init__(
                line, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=environment
            )

    def output(self) -> str:
        """Fails if the process has ended."""
        text = self.log.read_text(errors="replace")
        assert self.poll() is None, f"{self.log} ends with: {last_lines(text)}"
        return text


def script(name: str) -> pathlib.Path:
    return pathlib.Path(supplied("KAFKA_HOME"), f"bin/{name}.sh")


def tool(name: str, *words: object) -> str:
    """Runs one of Kafka's tools, and returns its output."""
    line = [str(script(name)), *map(str, words)]
    done = subprocess.run(line, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@contextlib.contextmanager
def consumer(servers: str, group: str) -> Iterator[Any]:
    settings = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    made = confluent_kafka.Consumer({"bootstrap.servers": servers, "log_level": 2} | settings)
    with contextlib.closing(made):
        yield made


def producer(servers: str, **more: object) -> Any:
    """Underscores in the names of further settings stand for dots."""
    settings = {name.replace("_", "."): value for name, value in more.items()}
    common = {"bootstrap.servers": servers, "enable.idempotence": True, "log_level": 2}
    return confluent_kafka.Producer(common | settings)
