"""Two replicas and a witness. The leader is killed while only it and the witness have the newest
entries, and the replica that was behind receives them from the witness.

$WITNESS_ROUNDS says how often the leader is killed.
"""
import json
import os

import pytest
from _cluster import HOST, run
from _load import History, Load, judge, judge_can_fail, read_all
from _tap import PATIENCE, SHORT_PATIENCE, poll

pytestmark = pytest.mark.cluster(keyspaces=["orders"])

ROUNDS = int(os.environ.get("WITNESS_ROUNDS", "2"))
BEFORE, DURING, AFTER = 300, 300, 600  # answered operations


def door_of(node):
    return ["--node-address", f"{HOST}:{node.http[1]}"]


def order(door, what, *arguments):
    told = run("replica", what, "--keyspace", "default", *arguments, *door, timeout=PATIENCE)
    assert (told.returncode, told.stdout) == (0, "done\n"), f"{what} {told.stderr}"


def members(door):
    told = run("replica", "list", "--keyspace", "default", "--json", *door)
    return json.loads(told.stdout)["members"] if told.returncode == 0 else []


def make_witness(node, door):
    number = node.status()["node"]
    order(door, "remove", "--node", number, "--force")
    order(door, "add", "--node", number, "--witness")
    found = {member["node"]: member["witness"] for member in members(door)}
    assert sorted(found) == [1, 2, 3]
    assert [n for n in found if found[n]] == [number], "witnesses"
    text = run("replica", "list", "--keyspace", "default", *door).stdout
    assert f"  node {number}    witness" in text, f"list says {text!r}"


def why_says(node, text):
    told = run("why", "--node", f"{HOST}:{node.http[1]}").stdout
    return told if text in told else None


def lose_the_leader(cluster, load, witness):
    """The other copy sleeps, so that the leader and the witness alone have what is acknowledged."""
    leader = cluster.leader("default")
    assert leader is not witness, "the witness leads"
    (behind,) = [node for node in cluster.nodes if node not in (leader, witness)]
    behind.stop()
    load.wait_for(DURING, f"without {behind}")
    poll(
        lambda: why_says(leader, "stops if one more fails"), PATIENCE, "why says how many are left"
    )
    leader.kill()
    behind.carry_on()
    load.wait_for(DURING, f"without {leader}")
    poll(lambda: cluster.leader("default") is behind, SHORT_PATIENCE, f"{behind} leads")
    leader.start()
    return f"{leader} died while {behind} was behind"


@pytest.fixture
def witness(cluster):
    make_witness(cluster.nodes[2], door_of(cluster.nodes[0]))
    return cluster.nodes[2]


def test_status_and_why_show_the_witness(witness):
    told = [group["membership"] for group in witness.status()["groups"] if group["group"] == 2]
    assert "w" in told[0].split("voters")[1]
    poll(
        lambda: why_says(witness, "2 of 3 replicas"), PATIENCE, "why says that a replica is missing"
    )


def test_no_acknowledged_write_is_lost_with_the_leader(cluster, witness, seed):
    history = History()
    keys = []
    for number in range(1, ROUNDS + 1):
        with Load(cluster, history, number, seed) as load:
            load.wait_for(BEFORE, "before the fault")
            print(lose_the_leader(cluster, load, witness))
            load.wait_for(AFTER, "after the fault")
            cluster.expect_alive()
        load.end()
        keys += load.all_keys()
        cluster.wait_ready()
        read_all(cluster.nodes, history, load.all_keys(), number)
    read_all(cluster.nodes, history, keys, 0)  # also through the witness's node
    cluster.expect_serving()
    judge(history, f"{cluster.directory}/history.txt", seed)
    judge_can_fail(history, f"{cluster.directory}/broken.txt", "r1")
