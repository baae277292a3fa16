"""A keyspace of the mode ap keeps all its keys while nodes come and go."""
import json
import shutil

from _backup import ask, done, http, refused, write
from _cli import REFUSED
from _cluster import kill_together, run
from _modes import number_of
from _tap import PATIENCE, poll

KEYS = [f"cart:{i}" for i in range(200)]


def with_cart(cluster, copies):
    cluster.keyspace("create", "cart", "--mode=ap", "--copies", copies)
    write(cluster, *[("ASTERIAS.WITH", f"w={copies}", "SET", key, key) for key in KEYS])


def await_ring(cluster, numbers):
    def ring():
        ended = run("keyspace", "describe", "cart", "--json", *http(cluster))
        if ended.returncode:
            return None
        copies = json.loads(ended.stdout)["keyspaces"][0]["usage"]["mode_state"]["ring"]
        return sorted((copy["node"], copy["standing"], copy["answers"]) for copy in copies)

    wanted = [(number, "member", True) for number in sorted(numbers)]
    poll(lambda: ring() == wanted, PATIENCE, f"a ring of {numbers}")


def expect_all_keys(cluster):
    """A node prefers its own copy, so reads through all nodes ask each owner alone."""
    for node in cluster.running():
        with node.resp_client() as client:
            found = client.call("ASTERIAS.WITH", "r=1", "MGET", *KEYS)
        assert found == [key.encode() for key in KEYS], node


def test_nodes_join_drain_die_and_are_replaced(cluster):
    with_cart(cluster, 2)
    first, second, third = cluster.nodes
    fourth = cluster.add_node()
    await_ring(cluster, [1, 2, 3, 4])
    expect_all_keys(cluster)

    done("node", "drain", 4, *http(cluster))
    described = cluster.keyspace("describe", "cart")["keyspaces"][0]["usage"]
    assert sorted(copy["node"] for copy in described["mode_state"]["ring"]) == [1, 2, 3]
    expect_all_keys(cluster)
    done("node", "cancel", 4, *http(cluster))
    await_ring(cluster, [1, 2, 3, 4])

    own_group = ("replica", "list", "--keyspace", "cart", *http(cluster))
    poll(lambda: done(*own_group)["copies"] == 3, PATIENCE, "a group that outlives one node")
    dead = number_of(third)
    third.kill()
    done("node", "remove", dead, *http(cluster))
    left = [number_of(node) for node in (first, second, fourth)]
    await_ring(cluster, left)
    expect_all_keys(cluster)

    second.options = ["--replace", str(number_of(second))]
    second.kill()
    shutil.rmtree(second.data)
    second.start()
    poll(lambda: cluster.answers(second), PATIENCE, "the empty directory serving")
    await_ring(cluster, left)
    expect_all_keys(cluster)
    poll(lambda: ask(cluster, ("DBSIZE",)) == [len(KEYS)], PATIENCE, "no surplus copy of any key")


def test_the_only_owner_of_keys_is_not_removed_unasked(cluster):
    with_cart(cluster, 1)
    cluster.add_node()
    await_ring(cluster, [1, 2, 3, 4])
    cluster.nodes[3].kill()
    refused(REFUSED, "have their only replicas on node 4", "node", "remove", 4, *http(cluster))


def test_a_recovery_keeps_the_copy_of_the_survivor(cluster):
    with_cart(cluster, 3)
    lost = ",".join(str(number_of(node)) for node in cluster.nodes[:2])
    kill_together(cluster.nodes[:2])
    expect_all_keys(cluster)
    plan = done("recover", "--stopped", lost, "--node", "%s:%d" % cluster.nodes[2].http)
    cart = next(k for k in plan["keyspaces"] if k["keyspace"] == "cart")
    assert (cart["action"], cart["surviving"], cart["copies"]) == ("merge", 1, 3)
    await_ring(cluster, [number_of(cluster.nodes[2])])
    expect_all_keys(cluster)
