#!/usr/bin/python3
"""Nodes come and go while clients read and write, and check-history judges what they saw. Then the
settings for all nodes, a new address, and another number of shards."""
import json
import os

from _cluster import fetch, free_ports, run
from _growth import Growing, command, listed
from _load import History, Load, judge, read_all
from _tap import Claims, equal, expect, poll

SEED = 25
USAGE, REFUSED = 2, 5


def refusals(cluster):
    """Dangerous and wrong orders are refused with the reason."""
    for words, code, reason in [
        (("node", "remove", 3), REFUSED, "only 2 nodes could hold one"),
        (("node", "drain", 2), USAGE, "was removed from this cluster. Its nodes are 3, 4, 5"),
        (("node", "move", 3, "127.0.0.2"), REFUSED, "Stop it first"),
        (("node", "move", 3, "db-3"), USAGE, "numeric"),
        (("keyspace", "set", "orders", "--copies", 4), REFUSED, "the cluster has 3"),
        (("config", "set", "resp-port", 1), USAGE, "a setting of one machine"),
        (("config", "set", "timeout", "soon"), USAGE, "timeout takes 0 to"),
    ]:
        said = command(cluster.nodes[4], *words, code=code)
        expect(reason in said, said)


def copies(cluster):
    """keyspace set --copies removes and adds copies, and why explains the placement."""
    for wanted, count in [(1, 1), ("auto", 3)]:
        command(cluster.nodes[4], "keyspace", "set", "orders", "--copies", wanted)
        equal(len(cluster.settle()["orders"]), count)
    address = "{}:{}".format(*cluster.nodes[4].http)
    said = run("why", "--keyspace", "orders", "--node", address).stdout
    expect("is on node 3, node 4, node 5" in said, said)


def restart(cluster, node, *options):
    node.kill()
    node.options = list(options)
    node.start()
    cluster.wait_ready()


def setting(node, name):
    with node.resp_client() as client:
        return client.call("CONFIG", "GET", name)[1].decode()


def settings(cluster):
    """A setting reaches all nodes, also a new one; a flag wins, and config names the source."""
    third, fourth, fifth = cluster.nodes[2:]
    command(fifth, "config", "set", "slowlog-max-len", 7)
    equal([setting(node, "slowlog-max-len") for node in cluster.running()], ["7"] * 3)
    said = command(fifth, "config", "set", "databases", 4)
    expect("node 3, databases: it stays 16 until the node is restarted" in said, said)
    equal(setting(cluster.add_node(), "databases"), "4")
    restart(cluster, fourth, "--slowlog-max-len", "9")
    equal((setting(fourth, "databases"), setting(fourth, "slowlog-max-len")), ("4", "9"))
    said = command(fourth, "config", "list")
    expect("node 4, slowlog-max-len: --slowlog-max-len overrides it with 9" in said, said)
    shown = json.loads(run("config", "--data", third.data, "--json").stdout)["settings"]
    equal(shown["databases"], {"value": "4", "from": "cluster"})
    command(fifth, "config", "unset", "slowlog-max-len")
    equal(setting(third, "slowlog-max-len"), "128")


def new_address(cluster):
    """A stopped node moves to another address and zone."""
    node = cluster.nodes[2]
    node.kill()
    node.peer = (node.host, free_ports(1)[0])
    address = "{}:{}".format(*node.peer)
    command(cluster.nodes[4], "node", "move", 3, address)
    restart(cluster, node, "--shards", "2", "--zone", "b")
    wanted = {"peer": address, "up": True, "zone": "b"}.items()
    poll(lambda: wanted <= listed(cluster.nodes[4])["nodes"][0].items(), 20, "its new entry")


def shards(cluster):
    """All nodes are killed, and start with another number of shards."""
    nodes = cluster.running()
    for node in nodes:
        node.kill()
    for node, count in zip(nodes, (1, 3, 2, 1)):
        node.options = ["--shards", str(count)]
        node.start()
    cluster.wait_ready(60)
    journals = [[n for n in os.listdir(node.data) if n.startswith("journal")] for node in nodes]
    equal(list(map(len, journals)), [1, 3, 2, 1])


def given_up(cluster):
    """A keyspace whose only copy is lost is reported, left out of a backup, and given up."""
    asked = cluster.nodes[4]
    command(asked, "keyspace", "create", "lonely", "--on", 6)
    cluster.wait_ready()
    backups, door = f"{cluster.directory}/backups", ("--node", "{}:{}".format(*asked.resp))
    equal(run("backup", backups, *door).returncode, 0)
    cluster.nodes[5].kill()
    made = run("backup", backups, *door, "--timeout", 8, "--json")
    equal(json.loads(made.stdout).get("left_out"), ["lonely"], made.stderr)
    pruned = json.loads(run("backup", "prune", backups, "--keep", 1, "--json").stdout)
    equal(pruned["deleted"], [], "pruned beside a backup that lacks a keyspace")
    said = command(asked, "node", "remove", 6, code=REFUSED)
    expect("keyspace lonely has no leader" in said, said)
    poll(lambda: '"lonely","severity":"critical"' in fetch(asked.http, "/v1/why"), 30, "a finding")
    command(asked, "node", "remove", 6, "--force", "--no-wait")
    command(asked, "keyspace", "drop", "lonely", "--force", "--timeout", 60)
    poll(lambda: len(listed(asked)["nodes"]) == 3, 60, "its removal")


def main():
    claims, history = Claims(), History()
    with Growing() as cluster:
        with Load(cluster, history, 1, SEED, per_epoch=2000, pace=0.01) as load:
            for step in cluster.steps():
                load.wait_for(200, "between two steps")
                claims.run([step])
                if claims.failed:
                    raise SystemExit(1)  # keeps the data
        claims.run([refusals, copies, settings, new_address, shards, given_up], cluster)
        with claims.claim("nothing acknowledged was lost, no read was stale"):
            load.end()
            read_all(cluster.running(), history, load.all_keys(), 0)
            judge(history, f"{cluster.directory}/history.txt", SEED)
        if claims.failed:
            raise SystemExit(1)
    claims.end()


if __name__ == "__main__":
    main()
