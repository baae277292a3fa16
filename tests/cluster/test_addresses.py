"""Nodes find each other after their addresses have changed, and resolve names anew."""
import json
import os

from _cluster import Cluster, free_ports, kill_together, preloadable, run
from _tap import PATIENCE, poll


def listed(node):
    done = run("node", "list", "--json", "--node", "%s:%d" % node.http)
    return sorted(one["peer"] for one in json.loads(done.stdout)["nodes"]) if done.stdout else None


def restart_and_expect_all(cluster):
    cluster.revive(*cluster.nodes)
    wanted = sorted("%s:%d" % node.peer for node in cluster.nodes)
    for node in cluster.nodes:
        poll(lambda: listed(node) == wanted, PATIENCE, f"{node} lists the new addresses")
        assert node.call("GET", "k") == b"v"


def set_host(node, host):
    node.host = host
    node.resp, node.http, node.peer = ((host, at[1]) for at in (node.resp, node.http, node.peer))


def test_all_addresses_change_and_then_the_nodes_swap_them(cluster):
    first, second, third = cluster.nodes
    first.call("SET", "k", "v")
    kill_together(cluster.nodes)
    for node, port in zip(cluster.nodes, free_ports(3)):
        node.peer = (node.host, port)
    # Without a sign that addresses have changed, the directory could be a copy.
    refused = run(*first.command()[1:])
    assert refused.returncode == 5 and "--join %s:%d" % first.peer in refused.stderr
    first.join = second
    # The first address of the list is an address of the node itself.
    third.join = None
    third.options = [*third.options, "--join", "%s:%d,%s:%d" % (*third.peer, *first.peer)]
    restart_and_expect_all(cluster)

    kill_together(cluster.nodes)
    first.peer, second.peer, third.peer = second.peer, third.peer, first.peer
    first.join = second.join = None
    third.options = first.options
    restart_and_expect_all(cluster)


def test_a_name_is_resolved_anew_and_a_silent_name_server_stalls_nothing(tmp_path):
    library = preloadable("names", tmp_path)
    cluster = Cluster()
    names = [tmp_path / f"pod-{node.index}.test" for node in cluster.nodes]
    for node, name in zip(cluster.nodes, names):
        name.write_text(node.host)
        node.prefix = ["env", f"LD_PRELOAD={library}", f"NAMES={tmp_path}"]
        node.options = [*node.options, "--advertise", name.name]
    with cluster:
        first, second, third = cluster.nodes
        assert listed(first)[2] == f"pod-2.test:{third.peer[1]}"

        names[2].unlink()
        os.mkfifo(names[2])
        third.kill()
        # A new keyspace is written to the disk of each node.
        run("keyspace", "create", "cart", "--copies", 1, "--node", "%s:%d" % first.http, code=0)

        set_host(third, "127.0.0.3")
        hanging = os.open(names[2], os.O_RDWR)
        names[2].unlink()
        names[2].write_text(third.host)
        os.close(hanging)
        cluster.revive(third)
        second.kill()
        cluster.expect_serving()


def test_advertise_takes_one_machine(tmp_path):
    for wrong in ("0.0.0.0", "pod-0:7400", "a b"):
        done = run("serve", "--data", tmp_path, "--advertise", wrong)
        assert done.returncode == 2 and "is not the name or address of one machine" in done.stderr
