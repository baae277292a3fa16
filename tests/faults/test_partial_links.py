"""Links that carry some packets: the cluster serves, and `why` names the fault and no outage."""
import os
from collections.abc import Callable
from typing import Any

import pytest
from _cli import CHECK_FAILED, DONE, await_why, finished, told
from _cluster import Cluster, Node
from _locks import surely
from _resp import encode
from _sandbox import Network, Unavailable
from _tap import PATIENCE, poll

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.soak("links", shows="lossy and one-way links stop no service, and are named"),
]


def on_a_bridge(start_cluster: Callable[[Cluster], Cluster]) -> tuple[Cluster, Network]:
    try:
        network = Network(3)
    except Unavailable as error:
        pytest.skip(f"links cannot be cut here: {error}")
    cluster = Cluster(options=["--insecure"], hosts=[network.host(at) for at in range(3)])
    for node in cluster.nodes:
        node.prefix = network.prefix(node.index)
    return start_cluster(cluster), network


def causes(node: Node) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = told(node, "why", code=CHECK_FAILED)["causes"]
    return found


def test_a_leader_whose_large_packets_are_lost_hands_over(
    start_cluster: Callable[[Cluster], Cluster],
) -> None:
    cluster, network = on_a_bridge(start_cluster)
    leader, others = cluster.leader(), cluster.followers()
    for other in others:
        network.lose(leader.index, other.index, 1, above_bytes=1400)
        network.lose(other.index, leader.index, 1, above_bytes=1400)
    with leader.resp_client() as client:
        client.send(encode("SET", "large", os.urandom(4000)))
        await_why(others[0], CHECK_FAILED, "no write has been committed", "wrong MTU")
        assert surely(others[0], "SET", "small", "v") == "OK"
    assert cluster.leader() is not leader
    value = os.urandom(4000)
    assert surely(others[1], "SET", "large", value) == "OK"
    await_why(others[0], CHECK_FAILED, "but its entries do not")
    assert {one["severity"] for one in causes(others[0]) if one["code"] == "commits-stalled"} == {
        "warning"
    }
    network.heal()
    assert surely(leader, "GET", "large") == value


def test_a_node_that_cannot_open_connections_is_no_outage(
    start_cluster: Callable[[Cluster], Cluster],
) -> None:
    cluster, network = on_a_bridge(start_cluster)
    walled, *others = cluster.nodes
    number = walled.status()["node"]
    for other in others:
        network.lose(walled.index, other.index, 1, to_port=other.peer[1])
    assert surely(others[0], "SET", "k", "v") == "OK"

    def names_the_cut(asked: Node) -> bool:
        return any((one["code"], one["node"]) == ("node-cut-off", number) for one in causes(asked))

    for asked in (walled, others[0]):
        poll(lambda: names_the_cut(asked), PATIENCE, "node-cut-off", ignoring=AssertionError)
        text = finished(asked, "why").stdout.decode()
        assert "asterias recover" not in text and "nothing is served" not in text, text
    network.heal()
    await_why(walled, DONE)
