#!/usr/bin/python3
"""Clients that send a whole pipeline again by themselves: no write of it may count twice.

Repeater behaves like go-redis 9: it writes a pipeline in one go, reads all replies, and sends
everything again if the first command was refused with a code that says that nothing was done. Each
pipeline has counters of its own, so a write that counts twice is seen as a 2."""
import collections
import contextlib
import itertools
import random
import threading
import time

import redis

from _cluster import Cluster, run
from _resp import Error, Resp, encode
from _tap import Claims, equal, expect, poll

REPEATED = ("TRYAGAIN ", "CLUSTERDOWN ", "LOADING ", "READONLY ", "MASTERDOWN ")
RETRIES_MAX = 3
PAUSE_MIN, PAUSE_MAX = 0.008, 0.512
LOST = Error("LOST the connection ended: nobody knows")
UNKNOWN = ("UNKNOWN", "LOST")  # a write that may have happened
CERTAIN = ("TRYAGAIN", "CLUSTERDOWN", "SKIPPED")  # one that has not


class Repeater:
    def __init__(self, address):
        self.address = address
        self.connection = None
        self.repeats = 0
        self.skipped = 0

    def pipeline(self, commands):
        """The replies of the last time that it was sent."""
        data = b"".join(encode(*command) for command in commands)
        for retry in range(RETRIES_MAX + 1):
            if retry:
                self.repeats += 1
                time.sleep(min(PAUSE_MAX, PAUSE_MIN * 2**retry * random.uniform(1, 2)))
            self.connection = self.connection or poll(self.connect, 60, "a connection")
            try:
                self.connection.send(data)
                replies = [self.connection.reply() for _ in commands]
            except OSError:
                self.close()
                return [LOST] * len(commands)
            if not (isinstance(replies[0], Error) and str(replies[0]).startswith(REPEATED)):
                break
        self.skipped += str(replies[0]).startswith("SKIPPED ")
        return replies

    def connect(self):
        with contextlib.suppress(OSError):
            return Resp(self.address, 20)

    def close(self):
        if self.connection is not None:
            self.connection.close()
        self.connection = None


class Load:
    """Clients of every node send one pipeline after the other, each with counters of its own."""

    def __init__(self, name, nodes, counters, padding=""):
        self.name = name
        self.counters = counters  # in each pipeline
        self.padding = padding  # a value written between them
        self.told = {}  # counter: its last reply
        self.outcomes = collections.Counter()
        self.wrong = []
        self.ending = threading.Event()
        self.repeaters = [Repeater(node.resp) for node in nodes]
        self.threads = [
            threading.Thread(target=self.client, args=(i,), daemon=True) for i in range(len(nodes))
        ]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        for thread in self.threads:
            thread.join(60)
        for repeater in self.repeaters:
            repeater.close()

    def repeats(self):
        return sum(repeater.repeats for repeater in self.repeaters)

    def skipped(self):
        """Pipelines that would have been sent again although writes of them took effect."""
        return sum(repeater.skipped for repeater in self.repeaters)

    def client(self, number):
        try:
            for count in itertools.count():
                if self.ending.is_set():
                    return
                self.send(self.repeaters[number], f"{self.name}:{number}:{count}", count % 2)
        except Exception as error:  # told by judge()
            self.wrong.append(error)

    def send(self, repeater, name, reads_first):
        commands = [("GET", "a")] if reads_first else []
        for i in range(self.counters):
            commands.append(("INCR", f"{name}:{i}"))
            if self.padding:
                commands.append(("SET", f"padding:{name}", self.padding))
        for command, reply in zip(commands, repeater.pipeline(commands)):
            if command[0] == "INCR":
                self.told[command[1]] = reply

    def judge(self, node):
        """Every counter is what its reply says, and none is 2."""
        if self.wrong:
            raise self.wrong[0]
        names = list(self.told)
        with node.resp_client(30) as client:
            for start in range(0, len(names), 1000):
                part = names[start : start + 1000]
                for name, found in zip(part, client.call("MGET", *part)):
                    self.judge_one(name, int(found or 0))
        told = ", ".join(f"{count} {outcome}" for outcome, count in self.outcomes.most_common())
        print(f"  {self.repeats()} sent again, {self.skipped()} not; counters: {told}", flush=True)
        expect(self.outcomes["done"], "some were increased")

    def judge_one(self, name, found):
        reply = self.told[name]
        outcome = reply.code if isinstance(reply, Error) else "done"
        self.outcomes[outcome] += 1
        expect(found <= 1, f"{name} was increased {found} times; its last reply was {reply!r}")
        if outcome == "done":
            equal((reply, found), (1, 1), f"reply and value of {name}")
        elif outcome not in UNKNOWN:
            expect(outcome in CERTAIN, f"{name} was answered {reply!r}")
            equal(found, 0, f"{name}, of which nothing was done: {reply!r}")


def transfer(cluster):
    """Gives the lead to another node."""
    before = cluster.leader()
    order = ["--keyspace", "default", "--node-address", "{}:{}".format(*before.http)]

    def transferred():
        run("replica", "transfer", *order, "--timeout", 10)
        return cluster.leader() is not before

    poll(transferred, 60, "another leader")


def transfers(cluster):
    """the lead is given away five times: no counter was increased twice"""
    with Load("transfers", cluster.nodes, 20) as load:
        for _ in range(5):
            transfer(cluster)
    load.judge(cluster.nodes[0])


def killed_leader(cluster):
    """the leader dies twice and comes back: no counter was increased twice"""
    with Load("killed", cluster.nodes, 20) as load:
        for _ in range(2):
            leader = cluster.leader()
            leader.kill()
            cluster.leader()
            leader.start()
            cluster.wait_ready(60)
    load.judge(cluster.nodes[0])


def silent_leader(cluster):
    """the leader is silent until others elect one: no counter was increased twice"""
    for i in range(2):
        leader = cluster.leader()
        with Load(f"elected{i}", cluster.followers(), 20) as load:
            leader.stop()
            try:
                cluster.leader()
                poll(lambda: load.repeats() + load.skipped(), 30, "a refused pipeline")
            finally:
                leader.carry_on()
            cluster.wait_ready(60)
        load.judge(leader)


def silent_majority(cluster):
    """both followers are silent until pipelines are sent again: no counter was increased twice"""
    leader = cluster.leader()
    followers = [node for node in cluster.nodes if node is not leader]
    with Load("silent", [leader], 20) as load:
        for node in followers:
            node.stop()
        try:
            poll(load.repeats, 30, "a pipeline is sent again")
        finally:
            for node in followers:
                node.carry_on()
        cluster.wait_ready(60)
    load.judge(leader)


def large(cluster):
    """pipelines of 1 MB while the lead is given away: no counter was increased twice"""
    with Load("large", cluster.nodes, 900, 1100 * "x") as load:
        for _ in range(3):
            transfer(cluster)
    load.judge(cluster.nodes[0])


def many_old_values(cluster):
    """python3-redis: a pipeline of 50,000 SET k <1 kB> GET has all its replies"""
    value = 1000 * "x"
    began = time.monotonic()
    node = cluster.nodes[0]
    client = redis.Redis(host=node.resp[0], port=node.resp[1], socket_timeout=60)
    with client.pipeline(transaction=False) as pipeline:
        for i in range(50000):
            pipeline.set("k", f"{i}{value}", get=True)
        replies = pipeline.execute()
    print(f"  in {time.monotonic() - began:.1f} s", flush=True)
    equal(replies[0], None)
    equal(replies[1:], [f"{i}{value}".encode() for i in range(49999)])


def main():
    claims = Claims()
    # Short, so that commands are refused at all while there is no leader.
    with Cluster(options=["--command-timeout", "300ms"]) as cluster:
        claims.run([transfers, killed_leader, silent_leader, silent_majority, large], cluster)
        with claims.claim("after all of this the cluster serves and no process has ended"):
            cluster.expect_serving()
    with Cluster() as cluster:
        claims.run([many_old_values], cluster)
    claims.end()


if __name__ == "__main__":
    main()
