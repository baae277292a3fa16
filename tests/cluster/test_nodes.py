"""Nodes join, drain, die and move while clients read and write, and check-history judges what the
clients saw. Each step needs the cluster that the steps before it have left."""
import json
import os

import pytest
from _backup import done
from _cli import REFUSED, USAGE
from _cluster import fetch, free_ports, run
from _growth import Growing, command, listed
from _load import History, Load, judge, read_all
from _tap import PATIENCE, poll, seed_or

SEED = seed_or(25)


def dangerous_and_wrong_commands_are_refused(cluster):
    for words, code, reason in [
        ("node remove 3", REFUSED, "only 2 nodes could hold one"),
        ("node drain 2", USAGE, "was removed from this cluster. Its nodes are 3, 4, 5"),
        ("node move 3 127.0.0.2", REFUSED, "Stop it first"),
        ("node move 3 db-3", USAGE, "numeric"),
        ("keyspace set orders --copies 4", REFUSED, "the cluster has 3"),
        ("config set resp-port 1", USAGE, "a setting of one machine"),
        ("config set timeout soon", USAGE, "timeout takes 0 to"),
    ]:
        assert reason in command(cluster.nodes[4], *words.split(), code=code)


def the_number_of_replicas_changes_and_why_explains_their_placement(cluster):
    for wanted, count in [(1, 1), ("auto", 3)]:
        command(cluster.nodes[4], "keyspace", "set", "orders", "--copies", wanted)
        assert len(cluster.settle()["orders"]) == count
    why = run("why", "--keyspace", "orders", "--node", "%s:%d" % cluster.nodes[4].http)
    assert "is on node 3, node 4, node 5" in why.stdout


def restart(cluster, node, *options):
    node.kill()
    node.options = list(options)
    cluster.revive(node)


def setting(node, name):
    return int(node.call("CONFIG", "GET", name)[1])


def a_setting_reaches_old_and_new_nodes_unless_a_flag_overrides_it(cluster):
    third, fourth, fifth = cluster.nodes[2:]
    command(fifth, "config", "set", "slowlog-max-len", 7)
    assert [setting(node, "slowlog-max-len") for node in cluster.running()] == [7, 7, 7]
    printed = command(fifth, "config", "set", "databases", 4)
    assert "node 3, databases: it stays 16 until the node is restarted" in printed
    assert setting(cluster.add_node(), "databases") == 4
    restart(cluster, fourth, "--slowlog-max-len", "9")
    assert (setting(fourth, "databases"), setting(fourth, "slowlog-max-len")) == (4, 9)
    printed = command(fourth, "config", "list")
    assert "node 4, slowlog-max-len: --slowlog-max-len overrides it with 9" in printed
    stored = done("config", "--data", third.data)["settings"]
    assert stored["databases"] == {"value": "4", "from": "cluster"}
    command(fifth, "config", "unset", "slowlog-max-len")
    assert setting(third, "slowlog-max-len") == 128


def a_stopped_node_moves_to_another_address_and_zone(cluster):
    node = cluster.nodes[2]
    node.kill()
    node.peer = (node.host, free_ports(1)[0])
    command(cluster.nodes[4], "node", "move", 3, "%s:%d" % node.peer)
    restart(cluster, node, "--shards", "2", "--zone", "b")
    wanted = {"peer": "%s:%d" % node.peer, "up": True, "zone": "b"}.items()
    poll(lambda: wanted <= listed(cluster.nodes[4])["nodes"][0].items(), PATIENCE, "its new entry")


def all_nodes_restart_with_other_numbers_of_shards(cluster):
    nodes, counts = cluster.running(), [1, 3, 2, 1]
    for node in nodes:
        node.kill()
    for node, count in zip(nodes, counts):
        node.options = ["--shards", str(count)]
        node.start()
    cluster.wait_ready()
    journals = [sum(name.startswith("journal") for name in os.listdir(n.data)) for n in nodes]
    assert journals == counts


def a_keyspace_without_replicas_is_reported_left_out_of_backups_and_dropped(cluster):
    asked, backups = cluster.nodes[4], f"{cluster.directory}/backups"
    backup = ("backup", backups, "--node", "%s:%d" % asked.resp)
    command(asked, "keyspace", "create", "lonely", "--on", 6)
    cluster.wait_ready()
    done(*backup)
    cluster.nodes[5].kill()
    assert json.loads(run(*backup, "--timeout", 8, "--json").stdout)["left_out"] == ["lonely"]
    assert done("backup", "prune", backups, "--keep", 1)["deleted"] == []
    assert "keyspace lonely has no leader" in command(asked, "node", "remove", 6, code=REFUSED)
    poll(
        lambda: '"lonely","severity":"critical"' in fetch(asked.http, "/v1/why"),
        PATIENCE,
        "a finding",
    )
    command(asked, "node", "remove", 6, "--force", "--no-wait")
    command(asked, "keyspace", "drop", "lonely", "--force", "--timeout", 60)
    poll(lambda: len(listed(asked)["nodes"]) == 3, PATIENCE, "its removal")


@pytest.mark.long
def test_nothing_is_lost_or_stale_while_a_cluster_grows_shrinks_and_changes(start_cluster):
    cluster, history = start_cluster(Growing()), History()
    with Load(cluster, history, 1, SEED, per_epoch=2000, pace=0.01) as load:
        for step in cluster.steps():
            load.wait_for(200, "between two steps")
            step()
    load.end()
    dangerous_and_wrong_commands_are_refused(cluster)
    the_number_of_replicas_changes_and_why_explains_their_placement(cluster)
    a_setting_reaches_old_and_new_nodes_unless_a_flag_overrides_it(cluster)
    a_stopped_node_moves_to_another_address_and_zone(cluster)
    all_nodes_restart_with_other_numbers_of_shards(cluster)
    a_keyspace_without_replicas_is_reported_left_out_of_backups_and_dropped(cluster)
    read_all(cluster.running(), history, load.all_keys(), 0)
    judge(history, f"{cluster.directory}/history.txt", SEED)
