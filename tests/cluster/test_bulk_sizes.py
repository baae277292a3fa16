"""The sizes of topics and files, as `node list` and the balancer see them."""
import os

import pytest
from _cli import told
from _cluster import PATIENT, Cluster, Node
from _locks import surely
from _packs import packs_of, upload
from _resp import pipeline
from _tap import PATIENCE, poll
from _topics import create
from _usage import MIB


def sizes_in_mib(node: Node) -> list[int]:
    return [round(one["bytes"] / MIB) for one in told(node, "node", "list")["nodes"]]


@pytest.mark.cluster(nodes=1, options=PATIENT)
def test_node_list_counts_topics_and_chunks_of_every_size(cluster: Cluster, node: Node) -> None:
    create(node, "t", "PARTITIONS", 2)
    surely(node, "FILE.CREATE", "b")
    with node.resp_client(PATIENCE) as client:
        for number in range(48):
            client.call("TOPIC.APPEND", "t", os.urandom(MIB // 2), "PARTITION", number % 2)
        pipeline(client, *(["FILE.PUT", f"b/{number}", bytes(2**15)] for number in range(256)))
        client.call("FILE.PUT", "b/large", bytes(16 * MIB))
    cluster.restart(node)  # a node measures its replicas at once after a start
    poll(lambda: sizes_in_mib(node) == [48], PATIENCE, "a size of 48 MiB")


@pytest.mark.cluster(nodes=1, options=PATIENT)
def test_node_list_counts_files_without_chunks(cluster: Cluster, node: Node) -> None:
    surely(node, "FILE.CREATE", "b")
    with node.resp_client(PATIENCE) as client:
        pipeline(client, *(["FILE.PUT", f"b/{number}", bytes(2**14)] for number in range(768)))
    cluster.restart(node)
    poll(lambda: sizes_in_mib(node) == [12], PATIENCE, "a size of 12 MiB")


@pytest.mark.long
@pytest.mark.cluster(options=[*PATIENT, "--balance-after", "0"])
def test_old_files_spread_to_a_new_node(cluster: Cluster, node: Node) -> None:
    content = upload(node, "old", 16)
    new = cluster.add_node(*PATIENT, "--balance-after", "0")
    poll(lambda: len(packs_of(new)) >= 4, PATIENCE, "half of the chunks on the new node")
    assert surely(new, "FILE.GET", "b/old") == content
