#!/usr/bin/python3
"""A cluster of the last release is upgraded one node at a time while clients use all ports. It
goes forward, back, and forward again, and is then finalized. Nothing acknowledged is lost, no read
is stale, and no keyspace pauses for more than a second.
`./dev soak upgrade` runs this.

    _rolling_upgrade.py EARLIER_PROGRAM [SEED]
"""
import random
import sys

from _backup import content_of, done, http, refused, resp, same, write
from _cluster import ASTERIAS, Cluster, Node, fetch_json, free_ports, last_lines
from _door_load import PORTS, DoorLoad
from _load import History, Load, judge, read_all
from _released import differences
from _released_keys import collections
from _tap import Claims, equal, expect, poll

EARLIER = sys.argv[1]
SEED = int(sys.argv[2]) if len(sys.argv) > 2 else random.SystemRandom().randrange(1 << 32)
KEYSPACES = ["default", "orders"]
OPERATIONS = 500  # answered in each state of the cluster
GAP_MAX = 1.0  # seconds
REFUSED = 5  # the exit code


class Mixed(Cluster):
    """The earlier program founds it. Database 1 holds collections, which are written anew in each
    state of the cluster."""

    def __init__(self):
        super().__init__(keyspaces=KEYSPACES[1:], **dict.fromkeys(PORTS, True))
        for node in self.nodes:
            node.program = EARLIER
        self.founders = list(self.nodes)
        self.history = History()
        self.keys = []
        self.collections = {}
        self.rounds = 0
        self.doors = None  # the load on the other ports
        self.gaps = []  # for each step, the longest time in which a keyspace answered nobody

    def under_load(self, step, *arguments):
        self.rounds += 1
        with Load(self, self.history, self.rounds, SEED, per_epoch=2000) as load:
            load.wait_for(OPERATIONS, "before the step")
            step(self, load, *arguments)
            load.wait_for_everybody(20, "after the step")
            self.doors.goes_on()
            self.expect_alive()
        load.end()
        self.keys += load.all_keys()
        self.gaps.append(load.longest_keyspace_gap)

    def levels(self, node):
        return fetch_json(node.http, "/v1/upgrade", 30)

    def check_collections(self):
        for node in self.running():
            equal(differences(node, {1: self.collections}), [], f"collections through {node}")

    def write_collections(self, node):
        commands, self.collections = collections(self.rounds)
        with node.resp_client(60) as client:
            client.call("SELECT", 1)
            client.call("FLUSHDB")
            for command in commands:
                client.call(*command)

    def lead(self, node):
        facets = [name for name in self.groups() if name[0] == "@" and node in self.founders]
        for keyspace in ("system", *KEYSPACES, *facets):
            if self.leader(keyspace) is not node:
                words = ("--keyspace", keyspace, "--node", node.index + 1)
                done("replica", "transfer", *words, *http(self))

    def newcomer(self, program, through):
        index = len(self.nodes)
        node = Node(index, f"{self.directory}/n{index + 1}", free_ports(3), [])
        node.program, node.join = program, through
        return node


def switch(cluster, load, node, program):
    """The node leads before and after the switch, so that each program follows the other, and reads
    what the other one wrote."""
    cluster.lead(node)
    cluster.write_collections(cluster.founders[node.index - 1])
    if random.Random(f"{SEED}/{cluster.rounds}").random() < 0.5:
        node.kill()
    else:
        equal(node.terminate(30), 0, "exit code")
    load.wait_for(OPERATIONS, f"without {node}")
    node.program = program
    node.start()
    cluster.wait_ready(60)
    load.wait_for(OPERATIONS, f"while {node} follows")
    cluster.lead(node)
    load.wait_for(OPERATIONS, f"while {node} leads")
    cluster.check_collections()


def join(cluster, load):
    """Each program joins through the other one, and receives a copy from it."""
    later, _, earlier = cluster.founders
    for program, through in ((EARLIER, later), (ASTERIAS, earlier)):
        node = cluster.newcomer(program, through)
        cluster.nodes.append(node)
        node.start()
        cluster.wait_ready(60)
        cluster.lead(through)
        copy = ("--keyspace", "default", "--node", node.index + 1, *http(cluster))
        done("replica", "add", *copy)
        done("replica", "transfer", *copy)
        load.wait_for(OPERATIONS, f"while {node} leads")
        cluster.check_collections()
        cluster.lead(through)
        done("replica", "remove", *copy)
        done("node", "remove", node.index + 1, *http(cluster))
        node.kill()


def back_up_and_restore(cluster):
    """The earlier program restores into a mixed cluster what this program has backed up."""
    write(cluster, ("RPUSH", "orders:list", *range(1000)))
    directory = f"{cluster.directory}/backups"
    done("backup", directory, *resp(cluster))
    words = ("restore", directory, "--keyspace", "orders", "--as", "restored", *resp(cluster))
    done(*words, program=EARLIER)
    same(content_of(cluster, "restored:"), content_of(cluster, "orders:"))


def finalize(cluster, _):
    expect(done("upgrade", "finalize", *http(cluster))["finalized"], "it is not finalized")
    for node in cluster.founders:
        poll(lambda: cluster.levels(node)["finalized"], 10, f"{node} knows the new level")
    cluster.check_collections()
    cluster.write_collections(cluster.nodes[0])
    cluster.check_collections()


def expect_refused(node, text):
    node.start()
    try:
        poll(lambda: not node.alive(), 30, f"the end of {node}")
    finally:
        node.kill()
    expect(text in last_lines(node.log(), 2), last_lines(node.log()))


def no_way_back(cluster):
    expect_refused(cluster.newcomer(EARLIER, cluster.nodes[0]), "runs an earlier version")
    equal(len(cluster.levels(cluster.nodes[0])["nodes"]), 3, "nodes in the address book")
    node = cluster.nodes[2]
    node.terminate(30)
    node.program = EARLIER
    expect_refused(node, "version")
    node.program = ASTERIAS
    node.start()
    cluster.wait_ready(60)


def roll(claims, cluster, direction, program, nodes):
    for node in nodes:
        with claims.claim(f"{node} goes {direction} while clients are served"):
            cluster.under_load(switch, node, program)
        if claims.failed:
            raise SystemExit(1)  # keeps the data


def main():
    claims = Claims()
    print(f"  seed {SEED}", flush=True)
    with Mixed() as cluster:
        first, *others = cluster.founders
        cluster.doors = DoorLoad(cluster)
        cluster.doors.goes_on()
        level = cluster.levels(first)["level"]
        roll(claims, cluster, "forward", ASTERIAS, [first])
        has_new_level = cluster.levels(first)["newest"] > level
        if has_new_level:
            with claims.claim("finalize is refused while a node runs the earlier program"):
                refused(REFUSED, "runs an earlier version", "upgrade", "finalize", *http(cluster))
        with claims.claim("nodes of both programs join the mixed cluster, lead and leave"):
            cluster.under_load(join)
        with claims.claim("the mixed cluster is backed up, and takes a restore"):
            back_up_and_restore(cluster)
        roll(claims, cluster, "forward", ASTERIAS, others)
        roll(claims, cluster, "back", EARLIER, cluster.founders)
        roll(claims, cluster, "forward again", ASTERIAS, cluster.founders[::-1])
        with claims.claim("the level rises only when the upgrade is finalized"):
            equal(cluster.levels(first)["level"], level, "level")
            cluster.under_load(finalize)
        if has_new_level:
            with claims.claim("after that the earlier program neither joins nor starts"):
                no_way_back(cluster)
        with claims.claim("nothing acknowledged was lost, and no read was stale"):
            read_all(cluster.founders, cluster.history, cluster.keys, 0)
            judge(cluster.history, f"{cluster.directory}/history.txt", SEED)
        with claims.claim("nothing that another port has acknowledged was lost"):
            print(f"figure: acknowledged {cluster.doors.check()}")
        with claims.claim("no keyspace paused for more than a second"):
            expect(max(cluster.gaps) <= GAP_MAX, f"gaps of the steps: {cluster.gaps}")
        if claims.failed:
            raise SystemExit(1)
        levels = f"level {level} to {cluster.levels(first)['level']}"
    print(f"figure: 9 changes of program, {levels}; operations {dict(cluster.history.fates)}")
    print(f"figure: longest gap {max(cluster.gaps) * 1000:.0f} ms")
    claims.end()


if __name__ == "__main__":
    main()
