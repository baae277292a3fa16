"""Checks of keys: those that expire, large values, and millions of keys."""
import argparse
import collections.abc
import math
import os
import time

import pytest
from _cluster import Cluster, Node
from _resp import Error
from _tap import expect, poll
from soak.claims import Claims
from soak.nodes import fill, load, new_cluster, order, scan
from soak.watch import Answers, Client, Watch

RECORD_BYTES = 300  # of a key with a value of 256 bytes


class Deadlines:
    """Keys that are written at a constant rate for a while, with deadlines between two bounds of
    which each order of magnitude is drawn equally often."""

    def __init__(self, least_seconds: int, most_seconds: int) -> None:
        self.least, self.most = least_seconds, most_seconds

    def words(self) -> str:
        return f"{self.least * 1000}-{self.most * 1000}"

    def younger(self, age: float) -> float:
        """How many live of those written in the last `age` seconds, one a second."""
        if age <= self.least:
            return max(age, 0)
        age, span = min(age, self.most), math.log(self.most / self.least)
        if span == 0:
            return self.least
        rest = age * math.log(self.most / age) + age - self.least * span - self.least
        return self.least + rest / span

    def share(self, age: float) -> float:
        """Of keys of this age, how many live."""
        if age <= self.least or age >= self.most:
            return int(age <= self.least)
        return math.log(self.most / age) / math.log(self.most / self.least)

    def living(self, now: float, seconds: float) -> float:
        """How many live `now` seconds after the first, if one a second came for `seconds`."""
        return self.younger(now) - self.younger(now - seconds)


def expiring(
    claims: Claims,
    about: str,
    cluster: Cluster,
    chosen: argparse.Namespace,
    deadlines: Deadlines,
    seconds: float,
    earlier: collections.abc.Callable[[float], float] = lambda now: 0,
) -> None:
    """Writes keys that expire; what other clients see meanwhile and afterwards. Of those that were
    written before, earlier(now) live so long after the start, at most."""
    afterwards = min(max(seconds / 2, 15), 300)
    words = ["--mode", "fill", "--keys", 10**10, "--rate", chosen.rate, "--connections", 64]
    words += ["--prefix", f"expiring{deadlines.most}", "--pipeline", 4]
    with Watch(cluster) as watch:
        figures = load(cluster, chosen, *words, "--deadline-ms", deadlines.words(), seconds=seconds)
        loaded = watch.seconds()
        print(
            f"  {chosen.rate} writes offered each second for {seconds:.0f} s:"
            f" {figures['acknowledged'] / figures['seconds']:.0f} acknowledged,"
            f" {figures['failed']} failed ({figures['first_failure']}),"
            f" p99 {figures['p99_us'] / 1e3:.0f} ms",
            flush=True,
        )
        time.sleep(afterwards)
        ended = watch.seconds()
    rate = figures["acknowledged"] / loaded

    def living(now: float) -> float:
        return rate * deadlines.living(now, loaded) + earlier(now)

    with claims.claim(f"{about}: the cluster takes what is offered"):
        share = figures["acknowledged"] / (chosen.rate * seconds)
        expect(share >= 0.95, f"it acknowledged {100 * share:.0f} % of it")
    with claims.claim(f"{about}: another client's SET takes 200 ms at most, also afterwards"):
        watch.expect_quick()
    with claims.claim(f"{about}: DBSIZE and INFO keyspace answer within 100 ms, and agree"):
        watch.expect_counted()
    with claims.claim(f"{about}: the engine takes at most three times what lives, and 200 MB"):
        watch.expect_small(lambda now: living(now) * RECORD_BYTES)
    with claims.claim(f"{about}: keys are gone after their deadline"):
        size = Client(cluster.nodes[0].resp).call("DBSIZE")[1]
        expect(isinstance(size, int), f"DBSIZE: {size}")
        lives = living(ended)
        print(
            f"  after {ended:.0f} s DBSIZE is {size}, and at most {lives:.0f} can live", flush=True
        )
        expect(size <= 1.1 * lives + 1000, f"DBSIZE is {size}, and at most {lives:.0f} can live")


@pytest.mark.soak("expiry", build="asterias asterias-load")
def test_expiry(claims: Claims, chosen: argparse.Namespace) -> None:
    """20,000 keys a second expire; other clients stay quick, and the engine small (32 min)."""
    seconds = chosen.seconds or 600
    for about, deadlines in (
        ("deadlines of 5 s", Deadlines(5, 5)),
        ("deadlines from 1 s to an hour", Deadlines(1, 3600)),
    ):
        with new_cluster(chosen) as cluster:
            expiring(claims, about, cluster, chosen, deadlines, seconds)


EARLIER, EARLIER_DEADLINES = 500_000, Deadlines(1, 60)


def lead_with_new_copy(cluster: Cluster, chosen: argparse.Namespace) -> Node:
    """Removes the last node's copy, writes, makes the copy again and lets it lead: that node."""
    node = cluster.followers()[-1]
    order(cluster, "remove", node, "--force")
    installed = "asterias_group_snapshots_installed_total"
    before = node.metric(installed)
    deadlines = ["--deadline-ms", EARLIER_DEADLINES.words(), "--prefix", "earlier"]
    fill(cluster, chosen, EARLIER, *deadlines)
    order(cluster, "add", node)
    expect(node.metric(installed) > before, f"{node} got its copy from the log, not a snapshot")
    order(cluster, "transfer", node)
    poll(lambda: cluster.leader() is node, 30, f"{node} leads")
    return node


@pytest.mark.soak("expiry-copy", build="asterias asterias-load")
def test_expiry_copy(claims: Claims, chosen: argparse.Namespace) -> None:
    """The same as expiry, on a leader that was just built from a snapshot (17 min)."""
    with new_cluster(chosen) as cluster:
        leader = None
        with claims.claim("a copy that was just made by a snapshot leads"):
            leader = lead_with_new_copy(cluster, chosen)
            print(f"  {leader} leads", flush=True)
        if leader:
            about = "new copy, deadlines of 5 s"
            seconds = chosen.seconds or 600
            living = lambda now: EARLIER * EARLIER_DEADLINES.share(now)  # noqa: E731
            expiring(claims, about, cluster, chosen, Deadlines(5, 5), seconds, living)


def ask_small(claims: Claims, about: str, client: Client, counters: int) -> None:
    """INCR, DBSIZE and SCAN stay quick, ten times each."""
    counts, increments, scans = Answers(), Answers(), Answers()
    for _ in range(10):
        for i in range(0, counters, 10):
            increments.add(*client.call("INCR", f"visits:{i}"))
        counts.add(*client.call("DBSIZE"))
        begin = time.monotonic()
        try:
            answer: int | Exception = len(set(scan(client)))
        except (Error, OSError) as error:
            answer = error
        scans.add(time.monotonic() - begin, answer)
    with claims.claim(f"{about}: INCR takes 100 ms at most"):
        increments.expect("INCR", 100)
    with claims.claim(f"{about}: DBSIZE takes 100 ms at most"):
        counts.expect("DBSIZE", 100)
    with claims.claim(f"{about}: SCAN of all keys takes 200 ms at most"):
        scans.expect("SCAN of all keys", 200)


@pytest.mark.soak("large-values")
def test_large_values(
    claims: Claims,
    chosen: argparse.Namespace,
    values: int = 18,
    size: int = 16_000_000,
    counters: int = 300,
) -> None:
    """DBSIZE, SCAN and INCR stay quick beside 18 values of 16 MB (2 min)."""
    with new_cluster(chosen) as cluster:
        client = Client(cluster.leader().resp)
        with claims.claim(f"{values} values of {size} bytes and {counters} counters are written"):
            for i in range(values):
                answer = client.call("SET", f"movie:{i}", os.urandom(size))[1]
                expect(answer == "OK", f"SET: {answer}")
            for i in range(12 * counters):
                answer = client.call("INCR", f"visits:{i % counters}")[1]
                expect(isinstance(answer, int), f"INCR: {answer}")
        ask_small(claims, "beside large values", client, counters)
        with claims.claim("the large values are deleted"):
            answers = [client.call("DEL", f"movie:{i}")[1] for i in range(values)]
            names = [f"movie:{i}" for i in range(values)]
            poll(lambda: isinstance(client.call("DEL", *names)[1], int), 120, "none is left")
            expect(answers == values * [1], f"DEL: {answers}")
        ask_small(claims, "after large values", client, counters)


@pytest.mark.soak("million", build="asterias asterias-load")
def test_million(claims: Claims, chosen: argparse.Namespace, keys: int = 4_000_000) -> None:
    """With 4,000,000 keys, DBSIZE is quick and right, and SCAN and GET find all (4 min)."""
    with new_cluster(chosen) as cluster:
        client = Client(cluster.nodes[0].resp)
        with claims.claim(f"{keys} keys are written"):
            fill(cluster, chosen, keys)
        counts = Answers()
        with claims.claim("DBSIZE takes 100 ms at most, and is right within 5 %"):
            for _ in range(20):
                seconds, size = client.call("DBSIZE")
                counts.add(seconds, size)
            counts.expect("DBSIZE", 100)
            expect(abs(size - keys) <= keys / 20, f"it says {size}")
        with claims.claim("SCAN tells every key, without an error"):
            begin, told = time.monotonic(), bytearray(keys)
            for key in scan(client):
                name, _, number = key.partition(b":")
                if name == b"key":
                    told[int(number)] = 1
            print(f"  SCAN from end to end: {time.monotonic() - begin:.1f} s", flush=True)
            expect(all(told), f"{told.count(0)} keys are missing")
        with claims.claim("every GET finds its key"):
            seconds = chosen.seconds or 10
            words = ["--mode", "get", "--keys", keys, "--connections", 64]
            figures = load(cluster, chosen, *words, seconds=seconds)
            print(f"  GET, 64 clients: {figures['per_second']:.0f}/s", flush=True)
            expect(not figures["failed"], f"{figures['failed']}: {figures['first_failure']}")
