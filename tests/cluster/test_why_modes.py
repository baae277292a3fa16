"""`asterias why`, /readyz and the metrics judge a keyspace by what its mode promises."""
import json

from _backup import write
from _cluster import kill_together, run
from _http import Http
from _tap import PATIENCE, poll


def await_finding(node, keyspace, text):
    def finding():
        why = run("why", "--json", "--keyspace", keyspace, "--node", "%s:%d" % node.http)
        found = json.loads(why.stdout)["findings"]
        return next((f for f in found if f["keyspace"] == keyspace and text in f["what"]), None)

    return poll(finding, PATIENCE, f"a finding about {keyspace} with '{text}'")


def readiness(node):
    return Http(node).ask("GET", "/readyz?verbose").body.decode()


def test_an_ap_keyspace_needs_no_majority(cluster):
    cluster.keyspace("create", "cart", "--mode=ap")
    cluster.keyspace("create", "strict", "--mode=ap", "--consistency=strict")
    alone = cluster.nodes[0]
    at = ("--node", "%s:%d" % alone.http)
    poll(lambda: run("why", *at).returncode == 0, PATIENCE, "no finding")
    verified = json.loads(run("verify", "cart", "--json", *at, code=0).stdout)
    assert verified["survival"]["without_loss"]["nodes"]["failures"] == 2

    kill_together(cluster.nodes[1:])
    away = await_finding(alone, "cart", "1 of 3 replicas answer; writes are accepted")
    assert away["severity"] == "warning"
    await_finding(alone, "default", "nothing is served")
    findings = json.loads(run("why", "--json", *at).stdout)["findings"]
    assert [f["what"] for f in findings if f["keyspace"] == "cart"] == [away["what"]]
    ready = readiness(alone)
    assert "strict: this node reaches too few" in ready and "cart" not in ready, ready

    write(cluster, ("SET", "cart:1", "a"), ("SET", "cart:2", "b"))
    poll(lambda: alone.metric("asterias_keyspace_unsynced_writes") == 2, PATIENCE, "the metric")
    (row,) = [group for group in alone.status()["groups"] if group["keyspace"] == "cart"]
    assert (row["role"], row["heard"], row["unsynced_writes"]) == ("Peer", 1, 2)


def test_sync_names_the_way_on_and_async_what_may_be_lost(cluster):
    cluster.keyspace("create", "ledger", "--mode=sync")
    cluster.keyspace("create", "log", "--mode=async")
    cluster.keyspace("create", "cart", "--mode=ap")
    write(cluster, ("SET", "log:1", "a"))
    dead = cluster.leader("log")
    number = dead.status()["node"]
    dead.kill()
    asked = cluster.running()[0]

    await_finding(asked, "log", f"may have lost the writes that node {number} acknowledged after")
    state = cluster.keyspace("describe", "log")["keyspaces"][0]["usage"]["mode_state"]
    assert len(state["failovers"]) == 1

    waits = await_finding(asked, "ledger", f"and node {number} does not")
    assert waits["severity"] == "critical"
    assert "ledger: " in readiness(asked)
    order = waits["next"].partition("run asterias keyspace ")[2].rstrip(".").split()
    assert order == ["set", "ledger", "--without", str(number)]
    cluster.keyspace(*order)
    await_finding(asked, "ledger", f"may be missing on node {number}")
    poll(lambda: cluster.answers(asked, "ledger:1"), PATIENCE, "service without the copy")

    cluster.add_node()
    stuck = await_finding(asked, "cart", "the change of its ring cannot continue")
    assert f"asterias node remove {number}" in stuck["next"]
