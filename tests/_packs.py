"""The packs of a node, and the groups that keep their values in packs."""
import pathlib
import random

from _cli import DONE, asterias, finished
from _cluster import run
from _locks import surely
from _tap import PATIENCE, poll
from _usage import MIB

RECORD_BYTES = 5000


def stop(cluster, *nodes):
    poll(lambda: finished(cluster.nodes[0], "verify").returncode == DONE, PATIENCE, "equal copies")
    for node in nodes:
        assert node.terminate() == DONE


def append(node, count):
    records = [random.Random(number).randbytes(RECORD_BYTES) for number in range(count)]
    surely(node, "TOPIC.CREATE", "orders", "PARTITIONS", 1)
    for record in records:
        surely(node, "TOPIC.APPEND", "orders", record)
    return records


def logged_bucket(node, name="b"):
    """Creates a bucket that keeps even its large files in packs."""
    if surely(node, "FILE.CREATE", name) == 1:
        asterias(node, "storage", "set", name, "log")


def upload(node, name, mib):
    content = random.Random(name).randbytes(mib * MIB)
    logged_bucket(node)
    surely(node, "FILE.PUT", f"b/{name}", content)
    return content


def packs_of(node):
    return sorted(pathlib.Path(node.data, "engine/bulk").glob("*.pack"))


def place_of(node, content):
    """Returns a pack that has this content, and the offset of the content's middle."""
    for path in packs_of(node):
        try:
            at = path.read_bytes().find(content)
        except FileNotFoundError:
            continue
        if at >= 0:
            return path, at + len(content) // 2
    return None


def hand_over(cluster, prefix, node):
    """Makes the node the leader of each keyspace whose name begins with the prefix."""
    door = "{}:{}".format(*cluster.running()[0].http)
    number = poll(node.status, PATIENCE, "the status")["node"]

    def leads_all():
        groups = [one for one in node.status()["groups"] if one["keyspace"].startswith(prefix)]
        others = [one["keyspace"] for one in groups if one["leader"] != number]
        for name in others:
            words = ["--keyspace", name, "--node", number, "--node-address", door]
            run("replica", "transfer", "--no-wait", *words)
        return groups and not others

    poll(leads_all, PATIENCE, f"the leadership of {node}")
