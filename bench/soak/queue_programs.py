"""Starts the workers and producers in queues/, and chooses the leader that they lose."""
import contextlib
import os
import pathlib
import signal
import subprocess
from collections.abc import Iterator

from _cluster import Cluster, Node, run
from _tap import poll

HERE = pathlib.Path(__file__).resolve().parent
PATIENCE_SECONDS = 180


def give_lead(cluster: Cluster, node: Node) -> None:
    def leads() -> bool:
        door = "{}:{}".format(*cluster.nodes[0].http)
        words = ["--keyspace", "default", "--node", node.status()["node"], "--node-address", door]
        run("replica", "transfer", *words)
        return cluster.leader() is node

    poll(leads, 60, f"{node} leads")


@contextlib.contextmanager
def started(name: str, command: list[str], node: Node) -> Iterator[subprocess.Popen[str]]:
    """A program of queues/ that uses this node. It ends with its children."""
    port = str(node.resp[1])
    with open(f"{node.data}.{name}.log", "ab") as log:
        process = subprocess.Popen(
            [word.format(port=port) for word in command],
            cwd=HERE / "queues",
            env={**os.environ, "QUEUE_PORT": port},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE if name.endswith("producer") else log,
            stderr=log,
            text=True,
            start_new_session=True,
        )
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
