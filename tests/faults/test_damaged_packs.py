"""Damage to the packs of topics and files costs only the damaged values."""
import os
import pathlib

import _disk
import pytest
from _cli import CHECK_FAILED, DONE, asterias, await_why, finished, told
from _cluster import PATIENT, Cluster
from _damage import flip
from _kafka import read_all, servers
from _locks import surely
from _packs import RECORD_BYTES, append, hand_over, packs_of, place_of, stop, upload
from _sandbox import put_on_volumes
from _tap import PATIENCE, poll
from _topics import read, values
from _usage import MIB

REPAIRED_BYTES = "asterias_repair_value_bytes_total"


def tear(path):
    os.truncate(path, path.stat().st_size // 2)


@pytest.mark.long
def test_a_flipped_a_torn_and_a_missing_pack_cost_one_chunk_each(start_cluster):
    cluster = start_cluster(options=PATIENT)
    healthy, victim, _ = cluster.nodes
    content = upload(healthy, "file", 3)
    stop(cluster, victim)
    harms = [lambda path: flip(path, 1000), tear, pathlib.Path.unlink]
    for harm, path in zip(harms, packs_of(victim), strict=True):
        harm(path)
    cluster.revive(victim)

    poll(lambda: victim.metric(REPAIRED_BYTES) >= 2 * MIB, PATIENCE, "a repair without a reader")
    await_why(healthy, DONE, "All is well")
    mended = [one for one in told(healthy, "verify")["keyspaces"] if one["state"] != "equal"]
    assert [(one["state"], one["faulty"]) for one in mended] == [("mended", [2])]
    assert victim.metric("asterias_repair_values_total") == 3
    assert not list(pathlib.Path(victim.data).glob("set-aside-*"))
    for at in range(0, len(content), MIB):
        assert place_of(victim, content[at : at + MIB])
    assert surely(victim, "FILE.GET", "b/file") == content


@pytest.mark.long
def test_a_hundred_damaged_places_on_all_nodes_reach_no_client(start_cluster):
    cluster = start_cluster(kafka=True, options=[*PATIENT, "--balance", "off"])
    records = append(cluster.nodes[0], 200)
    stop(cluster, *cluster.nodes)
    for number, record in enumerate(records[::4]):
        for node in cluster.nodes:
            if node.index != number % 3:
                flip(*place_of(node, record))
    cluster.revive(*cluster.nodes)

    for node in cluster.nodes:
        hand_over(cluster, "@topics.", node)
        assert values(read(node, "orders", "COUNT", 100)) == records[:100]
        messages = read_all({"bootstrap.servers": servers(node)}, "orders", 1)
        assert [message.value() for message in messages] == records
    moved = sum(node.metric(REPAIRED_BYTES) for node in cluster.nodes)
    assert 100 * RECORD_BYTES <= moved <= 300 * RECORD_BYTES
    await_why(cluster.nodes[0], DONE, "All is well")
    assert {one["state"] for one in told(cluster.nodes[0], "verify")["keyspaces"]} == {"equal"}


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_value_that_no_replica_has_fails_alone_and_is_named(start_cluster, nodes):
    cluster = start_cluster(nodes=nodes, options=PATIENT)
    node = cluster.nodes[0]
    records, lost, whole = append(node, 10), upload(node, "lost", 1), upload(node, "whole", 8)
    stop(cluster, *cluster.nodes)
    for each in cluster.nodes:
        flip(*place_of(each, records[4]))
        flip(*place_of(each, lost))
    cluster.revive(*cluster.nodes)

    assert values(read(node, "orders", "COUNT", 4)) == records[:4]
    assert "damaged" in str(surely(node, "TOPIC.READ", "orders", "FROM", 4))
    surely(node, "TOPIC.APPEND", "orders", "later")
    assert values(read(node, "orders", "FROM", 5)) == [*records[5:], b"later"]
    assert surely(node, "FILE.GET", "b/lost").code == "CORRUPT"
    assert surely(node, "FILE.GET", "b/whole") == whole
    await_why(node, CHECK_FAILED, "offset 4 in partition 0 of the topic orders", "b/lost")
    report = told(node, "verify", code=CHECK_FAILED)["keyspaces"]
    assert [one["state"] for one in report].count("faulty") == 2

    surely(node, "TOPIC.DELETE", "orders")
    poll(lambda: b"@topics" not in finished(node, "why").stdout, PATIENCE, "no such finding")


def test_packs_that_are_deleted_under_a_running_node_are_saved(start_cluster):
    cluster = start_cluster(nodes=1, options=PATIENT)
    (node,) = cluster.nodes
    records = append(node, 5)
    asterias(node, "verify")
    for path in packs_of(node):
        path.unlink()
    records += append(node, 5)
    stop(cluster, node)
    cluster.revive(node)
    assert values(read(node, "orders", "COUNT", 10)) == records


@pytest.mark.long
@pytest.mark.namespaces
def test_a_repair_that_a_full_disk_cannot_store_is_not_called_done(start_cluster):
    cluster = Cluster(options=PATIENT)
    volume = put_on_volumes(cluster, 600)[1]
    first, full, third = start_cluster(cluster).nodes
    content = upload(first, "file", 1)
    asterias(first, "verify")
    volume.fill(MIB // 2)
    flip(*place_of(full, content))
    assert finished(first, "verify").returncode != DONE
    await_why(first, CHECK_FAILED, "cannot read some of its data")

    for node in first, third:  # now only the memory of one node has the chunk
        flip(*place_of(node, content))
    volume.clear()
    poll(lambda: finished(first, "verify").returncode == DONE, PATIENCE, "equal copies")
    assert all(place_of(node, content) for node in cluster.nodes)


def test_a_bad_sector_is_repaired_also_with_repair_off_and_why_tells_of_it(start_cluster):
    cluster = Cluster(options=[*PATIENT, "--balance", "off", "--repair", "off"])
    node = cluster.nodes[0]
    disk = _disk.Disk(_disk.build(cluster.directory), f"{cluster.directory}/disk", node.data)
    node.prefix = disk.prefix()
    start_cluster(cluster)
    records = append(node, 10)
    stop(cluster, node)
    disk.fail_reads_at(*place_of(node, records[4]))
    cluster.revive(node)
    hand_over(cluster, "@topics.", node)
    assert values(read(node, "orders", "COUNT", 10)) == records
    await_why(cluster.nodes[1], DONE, "has fetched 1 of its batches and chunks again")


def test_a_backup_fetches_what_its_leader_cannot_read(start_cluster, tmp_path):
    cluster = start_cluster(options=[*PATIENT, "--balance", "off"])
    node = cluster.nodes[0]
    records = append(node, 3)
    stop(cluster, node)
    flip(*place_of(node, records[1]))
    cluster.revive(node)
    hand_over(cluster, "@topics.", node)
    asterias(node, "backup", tmp_path / "backup")
    assert node.metric(REPAIRED_BYTES) >= RECORD_BYTES


def test_why_says_how_long_a_slow_scrub_takes(start_cluster):
    options = ["--scrub-rate", "1KiB", "--scrub-interval", "1h"]
    node = start_cluster(nodes=1, options=options).nodes[0]
    upload(node, "file", 8)
    await_why(node, DONE, "a pass of the scrub takes about 3 hours", "scrub-rate to 1MiB")
