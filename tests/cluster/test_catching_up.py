"""A replica of a topic fetches only what it lacks, also over restarts and changes of the leader."""
import random

import pytest
from _cli import DONE, await_why, finished
from _cluster import PATIENT, run
from _locks import surely
from _packs import hand_over, packs_of
from _resp import pipeline
from _tap import PATIENCE, poll
from _topics import read_all
from _usage import MIB

SHORT_LOG = [*PATIENT, "--log-retained-bytes-max", "1MiB", "--balance", "off"]
RECEIVED = "asterias_rpc_received_bytes_total"
INSTALLED = "asterias_group_snapshots_installed_total"


def append(node, seed, mib):
    prng = random.Random(seed)
    records = [prng.randbytes(MIB // 8) for _ in range(8 * mib)]
    with node.resp_client(PATIENCE) as client:
        pipeline(client, *(["TOPIC.APPEND", "orders", record] for record in records))
    return records


def group_on(node):
    groups = [one for one in node.status()["groups"] if one["keyspace"].startswith("@topics.")]
    return max(groups, key=lambda one: one["commit"])


def shorten_logs(cluster, *nodes):
    """A log is cut once the engine has flushed it, which a node does when it stops."""
    for node in nodes:
        assert node.terminate() == DONE
    cluster.revive(*nodes)
    hand_over(cluster, "@topics.", nodes[0])


def await_equal(node):
    poll(lambda: finished(node, "verify").returncode == DONE, PATIENCE, "equal replicas")


def expect_records(cluster, node, records):
    await_equal(node)
    hand_over(cluster, "@topics.", node)
    assert [one["value"] for one in read_all(node, "orders")] == records
    assert node.metric("asterias_repair_values_total") == 0


@pytest.mark.long
def test_a_node_that_was_away_receives_what_it_missed(start_cluster):
    cluster = start_cluster(options=SHORT_LOG)
    first, second, away = cluster.nodes
    surely(first, "TOPIC.CREATE", "orders", "PARTITIONS", 1)
    records = append(first, 1, 24)
    await_equal(first)
    hand_over(cluster, "@topics.", first)
    assert away.terminate() == DONE
    records += append(first, 2, 8)
    shorten_logs(cluster, first, second)

    cluster.revive(away)
    poll(lambda: away.metric(INSTALLED), PATIENCE, "a snapshot")
    assert 8 * MIB <= away.metric(RECEIVED) <= 1.3 * 8 * MIB
    assert sum(path.stat().st_size for path in packs_of(away)) < 33 * MIB
    expect_records(cluster, away, records)
    await_why(first, DONE, "All is well")


@pytest.mark.long
def test_a_new_replica_goes_on_after_its_restart_and_with_another_leader(start_cluster):
    cluster = start_cluster(options=[*SHORT_LOG, "--balance-rate", "4MiB"])
    first, second, new = cluster.nodes
    surely(first, "TOPIC.CREATE", "orders", "PARTITIONS", 1)
    hand_over(cluster, "@topics.", first)
    door = "{}:{}".format(*first.http)
    words = ["--keyspace", group_on(first)["keyspace"], "--node", 3, "--node-address", door]
    removal = ["replica", "remove", "--force", *words]
    poll(lambda: run(*removal).returncode == DONE, PATIENCE, "the removal")
    records = append(first, 1, 24)
    shorten_logs(cluster, first, second)

    def stored():
        return sum(path.stat().st_size for path in packs_of(new))

    run("replica", "add", "--no-wait", *words, code=DONE)
    poll(lambda: stored() >= 8 * MIB, PATIENCE, "a part of the values")
    assert new.terminate() == DONE
    lacking = 24 * MIB - stored()
    assert lacking > 0
    hand_over(cluster, "@topics.", second)
    cluster.revive(new)
    poll(lambda: new.metric(INSTALLED), PATIENCE, "a snapshot")
    assert new.metric(RECEIVED) <= lacking + 2 * MIB
    expect_records(cluster, new, records)
