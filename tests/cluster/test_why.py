"""`asterias why` gives one finding for one cause, and the worst first."""
import json

import pytest
from _cluster import HOST, fetch, run
from _resp import Error
from _tap import PATIENCE, poll


@pytest.mark.cluster(keyspaces=["orders"], options=["--value-bytes-max", "1KiB"])
def test_a_dead_node_is_one_finding_that_names_its_keyspaces(cluster):
    asked, dead = cluster.nodes[1], cluster.nodes[0]
    number = dead.status()["node"]
    why = ["why", "--node", f"{HOST}:{asked.http[1]}"]
    dead.kill()

    def summary():
        found = json.loads(run(*why, "--json").stdout)["causes"]
        return [(one["node"], one["code"], one["severity"], one.get("affects")) for one in found]

    wanted = [(number, "node-down", "warning", ["system", "default", "orders"])]
    poll(lambda: summary() == wanted, PATIENCE, "one finding about the dead node")
    lines = run(*why).stdout.splitlines()
    assert lines[0].startswith(f"warning: node {number}: the node does not answer"), lines
    assert "Effect on keyspaces system, default, orders: 2 of 3 replicas are up" in lines[0]

    # The two other nodes now have the same advice, which follows the warning.
    for node in cluster.nodes[1:]:
        with node.resp_client() as client, pytest.raises(Error, match="value-bytes-max"):
            client.call("SET", "k", "v" * 1025)
    numbers = sorted(node.status()["node"] for node in cluster.nodes[1:])
    found = json.loads(run(*why, "--json").stdout)
    assert [one["code"] for one in found["findings"]].count("limit-refused") == 2
    assert (found["causes"][0]["code"], found["causes"][-1]["nodes"]) == ("node-down", numbers)
    assert "advice: nodes {}, {}: the limit value-bytes-max".format(*numbers) in run(*why).stdout
    page = fetch(asked.http, "/metrics/why")
    assert 'asterias_findings{code="node-down",severity="warning"} 1\n' in page
    assert 'asterias_findings{code="disk-full",severity="critical"} 0\n' in page
