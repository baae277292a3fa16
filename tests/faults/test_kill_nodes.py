"""Nodes get kill -9 and SIGSTOP while clients read and write. check-history judges what the clients
saw: no acknowledged write is lost, and no read is stale."""
import itertools
import random
import time

import pytest
from _cluster import kill_together
from _load import History, Load, answer_probes, judge, judge_can_fail, late_probes, read_all
from _tap import PATIENCE, poll

KEYSPACES = ["default", "orders"]
PAUSE_SECONDS = 2.0
BEFORE, DURING, AFTER = 500, 1000, 1000  # answered operations in each phase of a round


def stop_leader(leader, load):
    """The others elect a new leader, and the old one wakes up to reads that wait for it."""
    begun = time.monotonic()
    leader.stop()
    load.wait_for(DURING, "while the leader is stopped")
    poll(lambda: time.monotonic() - begun > PAUSE_SECONDS, PATIENCE, "the pause")
    probes = late_probes(load.history, load.all_keys(), leader.resp, load.round)
    leader.carry_on()
    answer_probes(probes)


def kill(kind, leader, load, prng):
    nodes = load.cluster.nodes
    follower = next(node for node in nodes if node is not leader)
    victims = {"all": nodes, "two": [leader, follower], "follower": [follower]}.get(kind, [leader])
    kill_together(victims)
    if len(victims) == 1:
        load.wait_for(DURING, f"without {victims[0]}")
    for node in victims:
        node.start()
    if kind == "while starting":
        leader.kill_while_starting(prng)


def kinds_of_kills(prng):
    while True:
        yield from prng.sample(["leader", "all", "follower"], 3)
        yield from ("while starting", "two")


@pytest.mark.cluster(keyspaces=KEYSPACES[1:])
@pytest.mark.parametrize(
    "kills, stops", [(3, 1), pytest.param(20, 4, marks=pytest.mark.soak("kill_nodes"))]
)
def test_nothing_is_lost_or_stale_while_nodes_are_killed_and_stopped(cluster, seed, kills, stops):
    """20 times kill -9 of one, two or all nodes under load: nothing lost, nothing stale"""
    prng, history, keys = random.Random(seed), History(), []
    kinds = [*itertools.islice(kinds_of_kills(prng), kills), *["stop"] * stops]
    for number, kind in enumerate(kinds, 1):
        print(f"round {number}: {kind}")
        with Load(cluster, history, number, seed) as load:
            load.wait_for(BEFORE, "before the fault")
            leader = cluster.leader(KEYSPACES[number % 2])
            if kind == "stop":
                stop_leader(leader, load)
            else:
                kill(kind, leader, load, prng)
            load.wait_for(AFTER, "after the fault")
            cluster.expect_alive()
        load.end()
        read_all(cluster.nodes, history, load.all_keys(), number)
        keys += load.all_keys()
    read_all(cluster.nodes, history, keys, 0)
    cluster.expect_serving()
    judge(history, f"{cluster.directory}/history.txt", seed)
    judge_can_fail(history, f"{cluster.directory}/broken.txt", "r2")
    print(f"figure: {kills} kills and {stops} stopped leaders; operations {dict(history.fates)}")
