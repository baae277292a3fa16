"""Five nodes in namespaces are cut 2 against 3, while clients write to a keyspace of the mode ap
through each of them. A node of the small side restarts."""
import collections
import itertools
import random
import threading
import time

import pytest
from _cluster import Cluster, Node
from _resp import Error, Resp, encode
from _sandbox import Network
from _tap import equal, expect, poll
from soak.claims import Claims

NODES, SMALL_SIDE, CLIENTS_EACH, PAUSE_SECONDS = 5, 2, 2, 0.02
EQUAL_WITHIN_SECONDS = 30
DIGITS = 31  # increment n adds 4 to the power of n, so each digit says how often one has counted
COLLECTIONS = 20

Words = tuple[str, ...]


def commands_of(number: int) -> tuple[Words, Words, Words]:
    """They add, remove and read a string, a field or a member, which is added only once."""
    name, key = f"v{number}", f"{number % COLLECTIONS}"
    string, fields, members = f"ap:string{number}", f"ap:hash{key}", f"ap:set{key}"
    return [
        (("SET", string, "1"), ("DEL", string), ("GET", string)),
        (("HSET", fields, name, "1"), ("HDEL", fields, name), ("HGET", fields, name)),
        (("SADD", members, name), ("SREM", members, name), ("SISMEMBER", members, name)),
    ][number % 3]


class Clients:
    """They note for each increment and each value how often it may be there in the end."""

    def __init__(self, nodes: list[Node]) -> None:
        self.increments: dict[int, set[int]] = {}
        self.values: dict[int, set[int]] = {}
        self.removable: list[int] = []
        self.acknowledged = [0] * len(nodes)
        self.failures: list[str] = []
        self.unknown, self.longest = 0, 0.0
        self.killed: Node | None = None
        self.lock, self.ended = threading.Lock(), threading.Event()
        self.threads = [
            threading.Thread(target=self.repeat, args=[node], daemon=True)
            for node in CLIENTS_EACH * nodes
        ]
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.ended.set()
        for thread in self.threads:
            thread.join()

    def repeat(self, node: Node) -> None:
        while not self.ended.wait(0.1):
            try:
                with node.resp_client(30) as client:
                    while not self.ended.wait(PAUSE_SECONDS):
                        self.step(node, client)
            except OSError as error:
                if node is not self.killed:
                    self.failures.append(f"{node}: {error!r}")

    def write(self, node: Node, client: Resp, words: Words) -> object:
        """The reply, or None after an error."""
        begin = time.monotonic()
        try:
            reply = client.call(*words)
        except Error as error:
            reply = None
            if error.code != "UNKNOWN":
                self.failures.append(f"{node}, {words[0]}: {error}")
        with self.lock:
            self.longest = max(self.longest, time.monotonic() - begin)
            self.unknown += reply is None
            self.acknowledged[node.index] += reply is not None
        return reply

    def step(self, node: Node, client: Resp) -> None:
        drawn = random.random()
        with self.lock:
            removes = drawn < 0.25 and bool(self.removable)
            fates = self.values if drawn < 0.65 else self.increments
            number = len(fates)
            if removes:
                number = self.removable.pop(random.randrange(len(self.removable)))
            fates[number] = {0, 1}
        words = commands_of(number)[removes]
        if fates is self.increments:
            words = ("INCRBY", f"ap:counter{number // DIGITS}", str(4 ** (number % DIGITS)))
        reply = self.write(node, client, words)
        if reply is None:
            return
        # A removal that answers 1 has seen the only version, and any other has seen none.
        fates[number] = {0} if removes and reply == 1 else {1}
        if fates is self.values and not removes:
            self.removable.append(number)


def read_copy(node: Node, reads: list[Words]) -> list[int]:
    """With R = 1 a node answers from its own copy if it is an owner, and repairs nothing."""
    found: list[int] = []
    with node.resp_client(60) as client:
        client.call("ASTERIAS.CONSISTENCY", "r=1")
        for first in range(0, len(reads), 200):
            batch = reads[first : first + 200]
            client.send(b"".join(encode(*words) for words in batch))
            found += [int(client.reply() or 0) for _ in batch]
    return found


def moved_cells(cluster: Cluster) -> float:
    return sum(node.metric("asterias_ap_(?:repaired|hints)_total") for node in cluster.nodes)


def cut_under_load(claims: Claims, cluster: Cluster, network: Network, seconds: int) -> Clients:
    clients = Clients(cluster.nodes)
    time.sleep(seconds / 10)
    for pair in itertools.product(range(SMALL_SIDE), range(SMALL_SIDE, NODES)):
        network.cut(*pair)
    time.sleep(seconds / 2)
    clients.killed = cluster.nodes[0]
    clients.killed.kill()
    clients.killed.start()
    before = list(clients.acknowledged)
    time.sleep(seconds / 2)
    clients.stop()
    print(
        f"  writes of each node: {clients.acknowledged}; {clients.unknown} UNKNOWN; the longest"
        f" took {clients.longest:.2f} s; {network.dropped()} packets vanished",
        flush=True,
    )
    with claims.claim("no running node refuses a write, and each takes writes late in the cut"):
        cluster.expect_alive()
        expect(network.dropped() > 0, "nothing was cut")
        equal(clients.failures, [], "refusals")
        expect(all(map(int.__gt__, clients.acknowledged, before)), f"halfway they had {before}")
    network.heal()
    return clients


def judge(claims: Claims, cluster: Cluster, clients: Clients) -> None:
    healed, moved, last_move = time.monotonic(), moved_cells(cluster), 0.0
    while (passed := time.monotonic() - healed) < EQUAL_WITHIN_SECONDS - 1:
        if (now := moved_cells(cluster)) != moved:
            moved, last_move = now, passed
        time.sleep(0.5)
    counters = len(clients.increments) // DIGITS + 1
    reads: list[Words] = [("GET", f"ap:counter{number}") for number in range(counters)]
    reads += [commands_of(number)[2] for number in range(len(clients.values))]
    copies = [read_copy(node, reads) for node in cluster.nodes]
    with claims.claim(f"within {EQUAL_WITHIN_SECONDS} s and without reads, all copies are equal"):
        equal([words for words, *found in zip(reads, *copies) if len(set(found)) > 1], [], "keys")
        equal(moved_cells(cluster) - moved, 0, "cells that were moved later")
    with claims.claim("each counter has every acknowledged increment once"):
        times = {n: copies[0][n // DIGITS] >> 2 * (n % DIGITS) & 3 for n in clients.increments}
        equal({n: t for n, t in times.items() if t not in clients.increments[n]}, {}, "increments")
    wrong = collections.defaultdict(list)
    for number, is_there in enumerate(copies[0][counters:]):
        if is_there not in clients.values[number]:
            wrong[is_there].append(reads[counters + number])
    with claims.claim("no version that a delete had seen is back"):
        expect({0} in clients.values.values(), "no delete has seen a version")
        equal(wrong[1], [], "back")
    with claims.claim("every acknowledged value that no delete had seen is there"):
        equal(wrong[0], [], "lost")
    print(
        f"figure: {sum(clients.acknowledged)} writes, {len(clients.failures)} refused,"
        f" {clients.unknown} UNKNOWN; the last cell moved {last_move:.1f} s after the cut"
    )


@pytest.mark.soak("ap_cut")
@pytest.mark.namespaces
def test_cut(claims: Claims, seconds: int = 60) -> None:
    """Five nodes, cut 2 against 3 for a minute, take all writes of the mode ap, and then agree."""
    network = Network(NODES)
    cluster = Cluster(NODES, options=["--insecure"], hosts=list(map(network.host, range(NODES))))
    for node in cluster.nodes:
        node.prefix = network.prefix(node.index)
    with cluster:
        cluster.keyspace("create", "ap", "--mode", "ap")
        for node in cluster.nodes:
            poll(lambda: cluster.answers(node, "ap:ready"), 60, f"{node} serving")
        judge(claims, cluster, cut_under_load(claims, cluster, network, seconds))
        assert not claims.failed  # within the block, so that the logs stay
