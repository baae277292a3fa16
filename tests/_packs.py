"""The packs of a node, and the groups that keep their values in packs."""
import pathlib

from _cluster import run
from _tap import PATIENCE, poll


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
