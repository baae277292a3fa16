"""`asterias why` gives one finding for one cause."""
import json

import pytest
from _cluster import HOST, run
from _tap import poll


@pytest.mark.cluster(keyspaces=["orders"])
def test_a_dead_node_is_one_finding_that_names_its_keyspaces(cluster):
    asked, dead = cluster.nodes[1], cluster.nodes[0]
    number = dead.status()["node"]
    why = ["why", "--node", f"{HOST}:{asked.http[1]}"]
    dead.kill()

    def summary():
        found = json.loads(run(*why, "--json").stdout)["causes"]
        return [(one["node"], one["code"], one["severity"], one.get("affects")) for one in found]

    wanted = [(number, "node-down", "warning", ["system", "default", "orders"])]
    poll(lambda: summary() == wanted, 20, "one finding about the dead node")
    lines = run(*why).stdout.splitlines()
    assert lines[0].startswith(f"warning: node {number}: the node does not answer"), lines
    assert "Effect on keyspaces system, default, orders: 2 of 3 replicas are up" in lines[0]
