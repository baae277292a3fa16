"""The balancer weighs the keyspace of programs, whose head has no count of its elements."""
import json

import pytest
from _cluster import run
from _locks import surely
from _programs import JOBS
from _tap import PATIENCE, poll


@pytest.mark.cluster(nodes=1, options=JOBS)
def test_programs_weigh_what_they_store(node):
    description = json.dumps({"command": ["true"], "inputs": {"data": 20_000 * "x"}})
    for number in range(20):
        surely(node, "JOB.CRON", f"entry{number}", "0 0 29 2 *", description)

    def weighed():
        listed = run("node", "list", "--json", "--node", "%s:%d" % node.http).stdout
        size = json.loads(listed)["nodes"][0]["bytes"]
        return size > 400_000 and size

    assert poll(weighed, PATIENCE, "the weighing") < 1_000_000
