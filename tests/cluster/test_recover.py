"""asterias recover: the nodes that are left go on after a majority was lost for good."""
import json
import os
import pty
import shutil

import pytest
from _cluster import PATIENT, kill_together, run
from _http import Http
from _moves import has_partitions, order_and_kill
from _resp import send
from _tap import PATIENCE, SHORT_PATIENCE, poll


def recover(node, *options, **keywords):
    return run("recover", *options, "--node", "%s:%d" % node.http, **keywords)


def answered(done):
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


def at_a_terminal(node, typed):
    master, slave = pty.openpty()
    try:
        os.write(master, typed.encode())
        return recover(node, stdin=slave)
    finally:
        os.close(master)
        os.close(slave)


def put(node, value):
    """The headers of the key afterwards."""
    assert Http(node).call("SET", "k", value) == "OK"
    return Http(node).ask("GET", "/v1/kv/k").ok().headers


def catch_up(cluster, node):
    """The node has applied all that the leaders have committed."""

    def applied(one):
        return {group["keyspace"]: group["applied"] for group in one.status()["groups"]}

    for name in applied(node):
        end = applied(cluster.leader(name))[name]
        poll(lambda: applied(node)[name] >= end, PATIENCE, f"{node} has all of {name}")


@pytest.mark.cluster(keyspaces=["cart"], shards=2)
def test_two_of_three_directories_are_deleted_and_the_third_serves_all_that_it_had(cluster):
    *lost, survivor = cluster.nodes
    values = {f"{space}{i}": f"value {i}" for space in ("", "cart:") for i in range(50)}
    with survivor.resp_client() as client:
        client.call("HSET", "wide", *[word for i in range(600) for word in (i, "x" * 100)])
        for key, value in values.items():
            client.call("SET", key, value)
    catch_up(cluster, survivor)
    kill_together(lost)
    for node in lost:
        shutil.rmtree(node.data)
    address = "%s:%d" % survivor.http
    poll(
        lambda: "asterias recover" in run("why", "--node", address).stdout, PATIENCE, "why names it"
    )

    done = recover(survivor, "--stopped", "1,2", code=0)
    assert "from node 3" in done.stdout and "may be missing" in done.stdout
    with survivor.resp_client() as client:
        assert {key: client.call("GET", key).decode() for key in values} == values
        assert (client.call("HLEN", "wide"), client.call("DBSIZE")) == (600, 101)
    assert answered(recover(survivor, "--stopped", "1,2", "--json"))["outcome"] == "done"

    newcomers = [cluster.add_node(), cluster.add_node()]
    poll(lambda: run("why", "--node", address).returncode == 0, PATIENCE, "the copies grow back")
    survivor.kill()
    poll(lambda: cluster.answers(newcomers[0], "cart:7"), PATIENCE, "the new nodes serve")
    with newcomers[0].resp_client() as client:
        assert (client.call("GET", "cart:7"), client.call("HLEN", "wide")) == (b"value 7", 600)


def test_the_operator_sees_the_plan_and_has_to_name_the_lost_nodes(cluster):
    *lost, survivor = cluster.nodes
    assert "Nothing to recover" in recover(survivor).stdout
    assert "node 1 is not stopped" in recover(survivor, "--stopped", "1,2").stderr
    catch_up(cluster, survivor)
    kill_together(lost)
    plan = answered(recover(survivor, "--dry-run", "--json"))
    assert (plan["outcome"], plan["survivors"], plan["lost"]) == ("planned", [3], [1, 2])
    fates = [(k["keyspace"], k["action"], k["surviving"], k["copies"]) for k in plan["keyspaces"]]
    assert fates == [("system", "recover", 1, 3), ("default", "recover", 1, 3)]
    for done, code, words in (
        (recover(survivor, input="1,2\n"), 2, "--stopped 1,2"),
        (recover(survivor, "--stopped", "one"), 2, "takes numbers of nodes"),
        (recover(survivor, "--stopped", "1"), 5, "node 2 does not answer, and is not named"),
        (at_a_terminal(survivor, "yes\n"), 5, "nothing was changed"),
    ):
        assert done.returncode == code and words in done.stderr, done.stderr
    assert answered(recover(survivor, "--dry-run", "--json"))["outcome"] == "planned"
    assert "is recovered" in at_a_terminal(survivor, "2, 1\n").stdout
    cluster.expect_serving()


def test_what_the_lost_side_gave_out_is_never_given_again_and_that_side_is_refused(cluster):
    *lost, survivor = cluster.nodes
    run("keyspace", "set", "default", "--history", "on", "--node", "%s:%d" % survivor.http, code=0)
    poll(
        lambda: Http(lost[0]).ask("GET", "/v1/feed?key=k")["history"], PATIENCE, "the history is on"
    )
    put(lost[0], "kept")
    catch_up(cluster, survivor)
    survivor.kill()
    poll(lambda: cluster.answers(lost[0]), PATIENCE, "two nodes serve")
    old = [put(lost[0], f"lost {i}") for i in range(5)]
    cursor = Http(lost[0]).ask("GET", "/v1/feed?key=k").ok()["cursor"]
    kill_together(lost)

    survivor.start()
    poll(survivor.status, PATIENCE, "the survivor answers")
    assert answered(recover(survivor, "--stopped", "1,2", "--json"))["outcome"] == "done"
    assert Http(survivor).ask("GET", "/v1/kv/k").body == b"kept"
    new = [put(survivor, f"new {i}") for i in range(10)]
    assert int(new[0]["Asterias-Revision"]) > int(old[-1]["Asterias-Revision"])
    assert not {h["ETag"] for h in old} & {h["ETag"] for h in new}
    assert Http(survivor).ask("GET", f"/v1/feed?key=k&cursor={cursor}")["code"] == "COMPACTED"
    cursor = Http(survivor).ask("GET", "/v1/feed?key=k").ok()["cursor"]

    for _ in range(2):
        for node in lost:
            node.start()
        for node in lost:
            assert node.process.wait(SHORT_PATIENCE) == 5
            node.kill()
            assert f"{node} was given up when its cluster was recovered" in node.log()[-600:]
    assert Http(survivor).call("GETSET", "k", "last") == "new 9"
    events = Http(survivor).ask("GET", f"/v1/feed?key=k&wait=20&cursor={cursor}").ok()["events"]
    assert [event["value"] for event in events] == ["last"]


def test_a_keyspace_without_a_copy_is_named_and_goes_on_only_by_order(cluster):
    address = "%s:%d" % cluster.nodes[0].http
    assert run("keyspace", "create", "solo", "--copies", 1, "--node", address).returncode == 0
    holder = cluster.leader("solo")
    holder.call("SET", "solo:k", "v")
    holder.call("SET", "k", "v")
    number = holder.status()["node"]
    holder.kill()
    survivor = cluster.running()[0]
    assert "asterias recover" in run("why", "--node", "%s:%d" % survivor.http).stdout
    refused = recover(survivor, "--stopped", number)
    assert refused.returncode == 5 and "add --empty solo" in refused.stderr, refused.stderr
    order = f"/v1/recover?op=apply&stopped={number}"
    Http(survivor).ask("POST", order).refused(409, "no replica of keyspace solo can take part")
    done = answered(recover(survivor, "--stopped", number, "--empty", "solo,default", "--json"))
    assert [keyspace["action"] for keyspace in done["keyspaces"]] == ["keep", "keep", "empty"]
    assert (survivor.call("INCR", "solo:k"), survivor.call("GET", "k")) == (1, b"v")


@pytest.mark.cluster(options=["--balance", "off"])
def test_a_survivor_that_missed_the_creation_and_the_drop_of_keyspaces_serves_every_key(cluster):
    *lost, behind = cluster.nodes
    informed = cluster.add_node("--balance", "off")

    def keyspace(*words):
        run("keyspace", *words, "--node", "%s:%d" % informed.http, code=0)

    keyspace("create", "dropped", "--on", "1,2,3")
    informed.call("MSET", "moved:k", "stale", "moved:deleted", "stale", "lost:k", "kept")
    catch_up(cluster, behind)
    behind.kill()
    poll(lambda: cluster.answers(informed), PATIENCE, "two nodes serve")
    keyspace("drop", "dropped")
    keyspace("create", "moved", "--move", "--on", "4")
    keyspace("create", "lost", "--move", "--on", "1")
    informed.call("SET", "moved:k", "new")
    informed.call("DEL", "moved:deleted")
    kill_together(lost)

    behind.start()
    poll(behind.status, PATIENCE, "the survivor answers")
    answered(recover(informed, "--stopped", "1,2", "--empty", "lost", "--json"))
    with informed.resp_client() as client:
        assert sorted(client.call("KEYS", "*")) == [b"lost:k", b"moved:k"]
        assert (client.call("GET", "moved:k"), client.call("GET", "lost:k")) == (b"new", b"kept")
        assert client.call("SET", "dropped:k", "v") == "OK"
        keyspace("drop", "moved", "--force")
        assert client.call("GET", "moved:k") is None


def fill_partitions(cluster):
    """Returns what MGET has to answer, by key."""
    values = {f"k{i}": b"%04d" % i * 500 for i in range(1000)}
    writes = [("SET", *pair) for pair in values.items()] + [("RPUSH", "list", *range(500))]
    assert send(cluster.nodes[0].resp, writes) == len(values) * ["OK"] + [500]
    # Retired partitions stay as long as their history, and a recovery must not wait for that.
    cluster.keyspace("set", "default", "--history", "1h")
    cluster.divide(3)
    return values


def expect_all_keys(node, values):
    with node.resp_client(PATIENCE) as client:
        assert client.call("MGET", *values) == [*values.values()]
        assert client.call("LRANGE", "list", 0, -1) == [b"%d" % i for i in range(500)]
        assert client.call("DBSIZE") == len(values) + 1
        assert client.call("MSETNX", "a", 1, "b", 1, "c", 1) == 1
        assert client.call("DEL", "a", "b", "c") == 3


# The first node is lost early, so the survivor has each entry that is committed from then on.
@pytest.mark.cluster(options=PATIENT)
@pytest.mark.parametrize("phase", [None, "copying", "retiring", "handed over"])
def test_partitions_are_recovered_and_their_move_goes_on(cluster, phase):
    values = fill_partitions(cluster)
    first, *rest = cluster.nodes
    lost = [first.status()["node"]]
    first.kill()
    expect_all_keys(rest[0], values)
    second = cluster.leader("system")
    (survivor,) = set(rest) - {second}
    lost.append(second.status()["node"])
    if phase:
        order_and_kill(second, 2, phase)
    second.kill()

    done = answered(recover(survivor, "--stopped", "%d,%d" % tuple(lost), "--json"))
    assert done["outcome"] == "done"
    poll(
        lambda: has_partitions(survivor, 2 if phase else 3),
        PATIENCE,
        "the partitions are as ordered",
    )
    expect_all_keys(survivor, values)
    cluster.divide(4)
    expect_all_keys(survivor, values)
