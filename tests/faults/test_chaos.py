"""The faults of _faults.py hit processes, links and disks while clients read and write.
check-history judges each round, and every client must get answers again after it.

$FAULTS, a list with commas, limits a run to these faults.
"""
import collections
import contextlib
import os
import random
import time

import _disk
import pytest
from _cluster import Cluster
from _faults import MENU, Arena
from _load import History, Load, judge, judge_can_fail, read_all
from _sandbox import Network, Unavailable, put_on_volumes

pytestmark = [pytest.mark.namespaces, pytest.mark.long]

BEFORE, DURING, BETWEEN, AFTER = 300, 300, 200, 20  # operations; AFTER counts for each client
PER_EPOCH = 2000
PACE = 0.001  # seconds that a client rests, which leaves the processor to the nodes
SAMPLE = 200  # keys of earlier rounds that are read again in each round
ONE_OF_EACH_KIND = """kill_leader kill_all stop_leader cut_leader deaf_leader partial_cut flapping
    lossy resets slow_disk hung_disk failed_sync full_follower""".split()


def start_arena(start_cluster, seed, nodes=3, shards=1):
    """A cluster whose nodes have small file systems, and links and disks that can fail."""
    try:
        network = Network(nodes)
    except Unavailable as error:
        pytest.skip(f"links cannot be cut here: {error}")
    hosts = [network.host(at) for at in range(nodes)]
    cluster = Cluster(nodes, shards, ["orders"], ["--insecure"], hosts)  # the bridge is private
    volumes, library, disks = put_on_volumes(cluster, 1024), _disk.build(cluster.directory), []
    for node in cluster.nodes:
        disks.append(_disk.Disk(library, f"{cluster.directory}/disk{node.index}", node.data))
        node.prefix = network.prefix(node.index) + disks[-1].prefix()
    return Arena(start_cluster(cluster), network, disks, volumes, random.Random(seed))


class Chaos:
    """Plays rounds of three stages. A stage of a long run may have two faults, and lasts longer."""

    def __init__(self, arena, seed, names, is_long):
        self.arena, self.cluster, self.seed, self.is_long = arena, arena.cluster, seed, is_long
        self.names = os.environ["FAULTS"].split(",") if "FAULTS" in os.environ else list(names)
        self.prng = random.Random(f"{seed}/rounds")
        self.hits, self.fates = collections.Counter(), collections.Counter()
        self.settled = {}  # the last value of each key of earlier rounds
        self.deck = []
        self.laps = self.rounds = 0
        self.history = None  # of the last round

    def draw(self):
        """Each lap has every fault once, in random order."""
        if not self.deck:
            self.deck = [MENU[name] for name in self.prng.sample(self.names, len(self.names))]
            self.laps += 1
        return self.deck.pop()

    def draw_stage(self):
        """Returns the faults and their seconds. Long faults are rare."""
        faults = [self.draw()]
        if not self.is_long:
            return faults, self.prng.uniform(0.2, 0.8)
        if not faults[0].alone and self.prng.random() >= 0.6:
            second = self.draw()
            (self.deck if second.alone or second is faults[0] else faults).append(second)
        return faults, 0.1 * (min(fault.longest for fault in faults) / 0.1) ** self.prng.random()

    def without_effect(self):
        return [name for name in self.names if not self.hits[name]]

    def play_stage(self, load):
        faults, seconds = self.draw_stage()
        load.longest_gap_since_asked()
        with contextlib.ExitStack() as stack:
            texts = [stack.enter_context(fault.befall(self.arena, self.hits)) for fault in faults]
            print(f"{'; '.join(texts)}: for {seconds:.1f} s")
            time.sleep(seconds)  # the fault itself
            if len(faults) == 1 and faults[0].minority:
                load.wait_for(DURING, f"during {faults[0].name}")
        self.arena.heal()
        load.wait_for(BETWEEN, f"after {', '.join(fault.name for fault in faults)}")
        print(f"  no client got an answer for {load.longest_gap_since_asked():.1f} s")

    def play_round(self):
        self.rounds += 1
        history = self.history = History()
        with Load(self.cluster, history, self.rounds, self.seed, PER_EPOCH, PACE) as load:
            self.arena.load = load
            load.wait_for(BEFORE, "before the faults")
            for _ in range(3):
                self.play_stage(load)
            load.wait_for_everybody(AFTER, "after the faults")
            self.cluster.expect_alive()
        load.end()
        self.cluster.wait_ready()
        self.cluster.expect_serving()
        found = read_all(self.cluster.nodes, history, load.all_keys(), self.rounds)
        self.read_again(self.prng.sample(sorted(self.settled), min(SAMPLE, len(self.settled))))
        self.settled |= {key: found[key] for key in found.keys() - history.doubtful}
        self.fates.update(history.fates)
        judge(history, f"{self.cluster.directory}/history.txt", self.seed)

    def read_again(self, keys):
        for node in self.cluster.nodes:
            with node.resp_client() as client:
                for key in keys[node.index :: len(self.cluster.nodes)]:
                    assert (client.call("GET", key) or b"nil").decode() == self.settled[key], key

    def finish(self):
        self.read_again(sorted(self.settled))
        judge_can_fail(self.history, f"{self.cluster.directory}/broken.txt", f"r{self.rounds}e0")
        assert self.without_effect() == []


def test_nothing_is_lost_or_stale_under_one_fault_of_each_kind(start_cluster, seed):
    chaos = Chaos(start_arena(start_cluster, seed), seed, ONE_OF_EACH_KIND, is_long=False)
    while chaos.without_effect() and chaos.rounds <= len(chaos.names):
        chaos.play_round()
    chaos.finish()


@pytest.mark.soak("chaos")
@pytest.mark.parametrize("nodes, shards", [(3, 1), (3, 2), (5, 1)])
def test_nothing_is_lost_or_stale_under_all_faults_and_pairs(start_cluster, seed, nodes, shards):
    """20 minutes, 1,000,000 operations, real faults of 30 kinds: nothing lost or stale"""
    chaos = Chaos(start_arena(start_cluster, seed, nodes, shards), seed, MENU, is_long=True)
    begun = time.monotonic()
    while (
        time.monotonic() - begun < 400
        or chaos.fates.total() < 340_000
        or (chaos.without_effect() and chaos.laps <= 3)
    ):
        chaos.play_round()
    chaos.finish()
    print(
        f"figure: {nodes} nodes of {shards} shards, {time.monotonic() - begun:.0f} s:"
        f" operations {dict(chaos.fates)}; {chaos.hits.total()} faults of {len(chaos.hits)} kinds;"
        f" longest SIGSTOP {chaos.arena.longest_stop:.1f} s"
    )
