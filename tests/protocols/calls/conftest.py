"""One node for the tests of a file, which use names of their own."""
import pytest
from _cluster import Cluster
from _locks import surely


@pytest.fixture(scope="module")
def node():
    with Cluster(nodes=1) as cluster:
        for command in ("QUEUE.LIST", "SERVICE.LIST"):  # they create the keyspaces
            surely(cluster.nodes[0], command)
        yield cluster.nodes[0]
        cluster.expect_alive()
