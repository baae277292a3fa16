"""Orders for the replicas of a keyspace."""
from _cli import told
from _cluster import run
from _resp import send
from _tap import PATIENCE, poll


def change_replica(cluster, node, *order, keyspace="default"):
    door = "{}:{}".format(*cluster.nodes[0].http)
    words = ["--keyspace", keyspace, "--node", node.status()["node"], "--node-address", door]
    poll(lambda: run("replica", *order, *words).returncode == 0, PATIENCE, f"replica {order[0]}")


def await_equal_replicas(node):
    """Waits until each replica of each group has its leader's whole log."""

    def are_equal():
        listed = told(node, "replica", "list")
        return not listed["not_asked"] and all(
            member.get("match", group["last"]) == group["last"]
            for group in listed["groups"]
            for member in group["members"]
        )

    poll(are_equal, PATIENCE, "equal replicas", ignoring=AssertionError)


def lead_from_snapshot(cluster, keyspace, filler):
    """Gives a follower a new replica from a snapshot, makes it the leader, and returns it.

    The filler, which is commands or a function, runs until the log is cut.
    """
    leader, heir = cluster.leader(keyspace), cluster.followers(keyspace)[0]
    installed = "asterias_group_snapshots_installed_total"
    before = heir.metric(installed)

    def gets_a_snapshot():
        change_replica(cluster, heir, "remove", "--force", keyspace=keyspace)
        filler() if callable(filler) else send(leader.resp, filler)
        change_replica(cluster, heir, "add", keyspace=keyspace)
        return heir.metric(installed) > before

    poll(gets_a_snapshot, PATIENCE, "a snapshot")
    change_replica(cluster, heir, "transfer", keyspace=keyspace)
    assert cluster.leader(keyspace) is heir
    return heir
