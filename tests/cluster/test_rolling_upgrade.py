"""A cluster of the last release is upgraded one node at a time while clients use all ports. It
goes forward, back, and forward again, and is then finalized. Nothing acknowledged is lost, no read
is stale, and no keyspace pauses for more than a second."""
import random

import pytest
from _backup import content_of, done, http, refused, resp, same, write
from _cli import CHECK_FAILED, REFUSED, finished
from _cluster import ASTERIAS, PATIENT, Cluster, fetch_json, last_lines
from _damage import flip
from _door_load import PORTS, DoorLoad
from _fragments import fragments
from _load import History, Load, judge, read_all
from _locks import surely
from _packs import hand_over, place_of, stop, upload
from _released import differences
from _released_keys import collections
from _tap import PATIENCE, SHORT_PATIENCE, poll

KEYSPACES = ["default", "orders"]
OPERATIONS = 500  # answered in each state of the cluster


class Mixed(Cluster):
    """The earlier program founds it. Database 1 holds collections, which are written anew in each
    state of the cluster."""

    def __init__(self, earlier, seed):
        super().__init__(keyspaces=KEYSPACES[1:], **dict.fromkeys(PORTS, True))
        self.earlier, self.seed = earlier, seed
        for node in self.nodes:
            node.program = earlier
        self.founders = list(self.nodes)
        self.history = History()
        self.keys = []
        self.collections = {}
        self.rounds = 0
        self.doors = None  # the load on the other ports
        self.gaps = []  # for each step, the longest time in which a keyspace gave no answer

    def under_load(self, step, *arguments):
        self.rounds += 1
        with Load(self, self.history, self.rounds, self.seed, per_epoch=2000) as load:
            load.wait_for(OPERATIONS, "before the step")
            step(self, load, *arguments)
            load.wait_for_everybody(20, "after the step")
            self.doors.goes_on()
            self.expect_alive()
        load.end()
        self.keys += load.all_keys()
        self.gaps.append(load.longest_keyspace_gap)
        programs = ["earlier" if node.program == self.earlier else "new" for node in self.founders]
        print(f"{step.__name__}, to {' '.join(programs)}: gap {self.gaps[-1] * 1000:.0f} ms")

    def levels(self, node):
        return fetch_json(node.http, "/v1/upgrade", SHORT_PATIENCE)

    def check_collections(self):
        for node in self.running():
            assert differences(node, {1: self.collections}) == [], str(node)

    def write_collections(self, node):
        commands, self.collections = collections(self.rounds)
        with node.resp_client(PATIENCE) as client:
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
        node = self.new_node()
        node.program, node.join = program, through
        return node


def switch(cluster, load, node, program):
    """The node leads before and after the switch, so that each program follows the other, and reads
    what the other one wrote."""
    cluster.lead(node)
    cluster.write_collections(cluster.founders[node.index - 1])
    if random.Random(f"{cluster.seed}/{cluster.rounds}").random() < 0.5:
        node.kill()
    else:
        assert node.terminate(SHORT_PATIENCE) == 0
    load.wait_for(OPERATIONS, f"without {node}")
    node.program = program
    cluster.revive(node)
    load.wait_for(OPERATIONS, f"while {node} follows")
    cluster.lead(node)
    load.wait_for(OPERATIONS, f"while {node} leads")
    cluster.check_collections()


def join(cluster, load):
    """Each program joins through the other one, and receives a copy from it."""
    later, _, earlier = cluster.founders
    for program, through in ((cluster.earlier, later), (ASTERIAS, earlier)):
        node = cluster.newcomer(program, through)
        cluster.nodes.append(node)
        cluster.revive(node)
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
    done(*words, program=cluster.earlier)
    same(content_of(cluster, "restored:"), content_of(cluster, "orders:"))


def finalize(cluster, _):
    assert done("upgrade", "finalize", *http(cluster))["finalized"]
    for node in cluster.founders:
        poll(lambda: cluster.levels(node)["finalized"], PATIENCE, f"{node} knows the new level")
    cluster.check_collections()
    cluster.write_collections(cluster.nodes[0])
    cluster.check_collections()


def expect_refused(node, text):
    node.start()
    node.process.wait(SHORT_PATIENCE)
    node.kill()
    # The log has its own thread, so its lines may follow the final error.
    assert text in last_lines(node.log(), 8)


def no_way_back(cluster):
    expect_refused(cluster.newcomer(cluster.earlier, cluster.nodes[0]), "runs an earlier version")
    assert len(cluster.levels(cluster.nodes[0])["nodes"]) == 3
    node = cluster.nodes[2]
    node.terminate(SHORT_PATIENCE)
    node.program = cluster.earlier
    expect_refused(node, "version")
    node.program = ASTERIAS
    cluster.revive(node)


@pytest.mark.soak("upgrade")
def test_nodes_change_their_program_one_at_a_time(start_cluster, earlier_program, seed):
    """under load, nodes go from the last release to this program and back, one at a time"""
    cluster = start_cluster(Mixed(earlier_program, seed))
    first, *others = nodes = cluster.founders

    def roll(program, order):
        for node in order:
            cluster.under_load(switch, node, program)

    cluster.doors = DoorLoad(cluster)
    cluster.doors.goes_on()
    level = cluster.levels(first)["level"]
    roll(ASTERIAS, [first])
    has_new_level = cluster.levels(first)["newest"] > level
    if has_new_level:
        refused(REFUSED, "runs an earlier version", "upgrade", "finalize", *http(cluster))
        assert finished(others[0], "upgrade", "finalize").returncode == CHECK_FAILED
    cluster.under_load(join)
    back_up_and_restore(cluster)
    roll(ASTERIAS, others)
    roll(earlier_program, nodes)
    roll(ASTERIAS, nodes[::-1])
    assert cluster.levels(first)["level"] == level
    cluster.under_load(finalize)
    assert all(fragments(node.data) for node in nodes)
    if has_new_level:
        no_way_back(cluster)
    read_all(nodes, cluster.history, cluster.keys, 0)
    judge(cluster.history, f"{cluster.directory}/history.txt", seed)
    print(f"figure: 9 changes of program, level {level} to {cluster.levels(first)['level']}")
    print(f"figure: operations {dict(cluster.history.fates)}; other ports {cluster.doors.check()}")
    print(f"figure: longest gap {max(cluster.gaps) * 1000:.0f} ms")
    assert max(cluster.gaps) <= 1


@pytest.mark.soak("upgrade-packs")
def test_packs_are_repaired_and_caught_up_during_an_upgrade(start_cluster, earlier_program):
    """a damaged pack and a long absence, before and after an upgrade is finalized"""
    cluster = Cluster(options=[*PATIENT, "--log-retained-bytes-max", "1MiB", "--balance", "off"])
    for node in cluster.nodes:
        node.program = earlier_program
    first, second, third = start_cluster(cluster).nodes
    files = {"0": upload(first, "0", 8)}

    def return_damaged(node, other, program):
        stop(cluster, node)
        flip(*place_of(node, files["0"][:5000]))
        for name in map(str, range(len(files), len(files) + 5)):
            files[name] = upload(other, name, 8)
        node.program = program
        cluster.revive(node)
        stop(cluster)
        hand_over(cluster, "@files.", node)
        assert all(surely(node, "FILE.GET", f"b/{name}") == one for name, one in files.items())

    return_damaged(first, second, ASTERIAS)
    return_damaged(second, first, earlier_program)
    for node in second, third:
        return_damaged(node, first, ASTERIAS)
    assert done("upgrade", "finalize", *http(cluster))["finalized"]
    return_damaged(first, second, ASTERIAS)
    assert first.metric("asterias_repair_values_total") == 1
