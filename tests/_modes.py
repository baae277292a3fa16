"""Keyspaces with modes, for tests: choices, evidence and refusals on the Redis port."""
from typing import Any

from _cluster import Cluster, Node, run
from _resp import Error, Resp, attempt, pipeline
from _tap import PATIENCE, poll


def number_of(node: Node) -> int:
    return poll(node.status, PATIENCE, f"the status of {node}")["node"]


def create(cluster: Cluster, name: str, *options: object) -> None:
    """Returns when every node serves the keyspace."""
    cluster.keyspace("create", name, *options)
    for node in cluster.running():
        await_keyspace(node, name)


def await_keyspace(node: Node, name: str) -> None:
    def is_served() -> bool:
        with node.resp_client() as client:
            known = client.call("INFO", "replication").decode().split("asterias_keyspaces:")[1]
            if name not in known.split("\r\n")[0].split(","):
                return False
            return not isinstance(attempt(client, "GET", f"{name}:ready"), Error)

    poll(is_served, PATIENCE, f"{node} serving {name}")


def start_again(node: Node) -> None:
    def listens() -> bool:
        with node.resp_client() as client:
            return attempt(client, "PING") == "PONG"

    node.start()
    poll(listens, PATIENCE, f"{node} listening", ignoring=OSError)


def keyspace_output(node: Node, *words: object) -> tuple[int, str]:
    """The exit code of `asterias keyspace`, and all that it has printed."""
    done = run("keyspace", *words, "--node-address", "{}:{}".format(*node.http))
    return done.returncode, done.stdout + done.stderr


def as_evidence(reply: list[Any]) -> dict[str, Any]:
    texts = [item.decode() if isinstance(item, bytes) else item for item in reply]
    return dict(zip(texts[::2], texts[1::2]))


def with_evidence(client: Resp, *words: object) -> tuple[Any, dict[str, Any]]:
    """The evidence is empty if the command was refused together with its pipeline."""
    reply, evidence = pipeline(client, words, ("ASTERIAS.EVIDENCE",))
    is_refused = isinstance(reply, Error) and isinstance(evidence, Error)
    return reply, {} if is_refused else as_evidence(evidence)


def patiently(client: Resp, *words: object) -> tuple[Any, dict[str, Any]]:
    """As with_evidence(), but again while nothing was done, because a node may stand still."""

    def outcome() -> tuple[Any, dict[str, Any]] | None:
        reply, evidence = with_evidence(client, *words)
        passes = isinstance(reply, Error) and reply.code in ("CLUSTERDOWN", "TRYAGAIN")
        return None if passes else (reply, evidence)

    return poll(outcome, PATIENCE, f"a reply to {words[:4]}")


def write_everywhere(client: Resp, *commands: tuple[object, ...]) -> None:
    """On all three owners. The commands may be repeated."""

    def is_written() -> bool:
        replies = pipeline(client, *(("ASTERIAS.WITH", "w=3,strict", *one) for one in commands))
        return not any(isinstance(reply, Error) for reply in replies)

    poll(is_written, PATIENCE, "a write on three copies")
