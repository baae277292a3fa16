"""Clusters over several regions, and where their replicas are."""
from _cli import told
from _cluster import Cluster
from _tap import PATIENCE, poll


def in_regions(start_cluster, *regions, options=(), has_distances=False, **doors):
    """Each node is in a zone of its own. Returns the cluster, and its nodes by their numbers."""
    cluster = Cluster(nodes=len(regions), options=["--replace-after", "0", *options], **doors)
    for node, region in zip(cluster.nodes, regions):
        node.region = region
        node.options = [*node.options, "--region", region.upper(), "--zone", f"z{node.index}"]
    if has_distances:
        cluster.set_distances(lambda *_: 0)
    start_cluster(cluster)

    def are_listed():
        return all(one["region"] for one in told(cluster.nodes[0], "node", "list")["nodes"])

    poll(are_listed, PATIENCE, "the regions of the nodes")
    return cluster, {node.status()["node"]: node for node in cluster.nodes}


def await_goals(node, ask=told):
    def are_met():
        seen[:] = ask(node, "placement", "list")["goals"]
        is_moving = ask(node, "node", "list")["moves"]
        return all(goal.get("met", True) for goal in seen) and not is_moving

    seen = []
    poll(are_met, 2 * PATIENCE, seen, ignoring=AssertionError)


def places(node, nodes, ask=told):
    """The region of the leader and those of the replicas, by keyspace."""
    return {
        group["keyspace"]: (
            nodes[group["leader"]].region,
            sorted(nodes[member["node"]].region for member in group["members"]),
        )
        for group in ask(node, "replica", "list")["groups"]
    }
