"""A second site follows the first, refuses writes at each port, and takes over: by a planned switch
and back, and by force. The long check kills a node in each phase of a switch."""
import random
import socket
import threading
import urllib.error
import urllib.request

import pytest
from _cli import CHECK_FAILED, DONE, REFUSED, USAGE, await_why, finished, told
from _cluster import Cluster, run
from _resp import Error
from _secure import SecureCluster, text_of
from _sites import Standby, await_copy, await_phase, site
from _tap import PATIENCE, SHORT_PATIENCE, poll

QUICK = ("--moment-interval", "50ms")
PASSING = (OSError, Error)


def start_pair(start_cluster, nodes=1, **doors):
    primary = start_cluster(nodes=nodes, keyspaces=["orders"], options=QUICK, **doors)
    token = site(primary, "invite")["token"]
    standby = start_cluster(Standby(token, nodes=nodes, options=QUICK, **doors))
    assert b"keyspace drop" not in finished(standby.nodes[0], "why").stdout
    await_copy(standby)
    return primary, standby, token


def await_value(node, key, value):
    poll(lambda: node.call("GET", key) == value, PATIENCE, f"{key} at {node}", ignoring=PASSING)


def expect_read_only(node, *words):
    with pytest.raises(Error, match="^READONLY nothing was done"):
        node.call(*words)


def findings(cluster):
    reply = finished(cluster.running()[0], "why", "--json").stdout.decode()
    codes = ("sites-may-both-write", "site-superseded", "site-unscheduled")
    return {code for code in codes if code in reply}


class Orders:
    """Writes numbered keys to whichever site takes them."""

    def __init__(self, *clusters):
        self.nodes = [node for cluster in clusters for node in cluster.nodes]
        self.acknowledged, self.stops = [], threading.Event()
        self.thread = threading.Thread(target=self.write)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stops.set()
        self.thread.join()

    def write(self):
        number = 0
        while not self.stops.wait(0.002):
            try:
                with random.choice(self.nodes).resp_client(2) as client:
                    while not self.stops.wait(0.002):
                        number += 1
                        client.call("MSET", f"orders:{number}", number, f"paid:{number}", number)
                        self.acknowledged.append(number)
            except PASSING:
                pass

    def await_more(self):
        count = len(self.acknowledged)
        poll(lambda: len(self.acknowledged) > count + 3, PATIENCE, "more orders")

    def expect_all(self, node):
        wanted = [str(number).encode() for number in self.acknowledged]
        for prefix in ("orders", "paid"):
            assert node.call("MGET", *(f"{prefix}:{n}" for n in self.acknowledged)) == wanted


def test_a_standby_serves_reads_and_refuses_writes_and_orders(start_cluster):
    primary, standby, token = start_pair(start_cluster, mqtt=True, s3=True)
    first, second = primary.nodes[0], standby.nodes[0]
    first.call("QUEUE.CREATE", "jobs")
    first.call("QUEUE.PUT", "jobs", "one")
    told(first, "file", "bucket", "create", "docs")
    first.call("MSET", "orders:1", "paid", "last", "1")
    await_value(second, "last", b"1")
    assert second.call("GET", "orders:1") == b"paid"
    assert b"one" in finished(second, "queue", "peek", "jobs").stdout
    assert b"asterias_takes_writes:0" in second.call("INFO", "replication")

    expect_read_only(second, "SET", "orders:1", "lost")
    expect_read_only(second, "QUEUE.PUT", "jobs", "two")
    expect_read_only(second, "EVAL", "return redis.call('del', KEYS[1])", 1, "last")
    for address, path in ((second.http, "/v1/kv/a"), (second.s3, "/docs/a")):
        request = urllib.request.Request(f"http://{text_of(address)}{path}", b"1", method="PUT")
        with pytest.raises(urllib.error.HTTPError, match="503"):
            urllib.request.urlopen(request, timeout=SHORT_PATIENCE)
    with socket.create_connection(second.mqtt, SHORT_PATIENCE) as device:
        device.sendall(b"\x10\x10\x00\x04MQTT\x04\x00\x00\x3c\x00\x04lamp")
        assert device.recv(4) == b""
    for order in ("keyspace create cart", "user add ann --role admin", "config set balance off"):
        done = run(*order.split(), "--node-address", text_of(second.http), input="secret\n")
        assert done.returncode == REFUSED and "standby" in done.stderr, done

    assert "/v1/site/link" not in first.log() + second.log()  # the audit log
    spent = run("init", "--data", f"{standby.directory}/other", "--standby", token)
    assert spent.returncode != 0 and "was used" in spent.stderr
    assert "--yes" in site(standby, "promote", "--force", code=USAGE)["error"]
    assert "answers" in site(standby, "promote", "--force", "--yes", code=REFUSED)["error"]
    assert "at the standby" in site(primary, "promote", code=REFUSED)["error"]


def test_a_switch_and_back_loses_no_write(start_cluster):
    primary, standby, _ = start_pair(start_cluster)
    with Orders(primary, standby) as orders:
        for _ in range(2):
            orders.await_more()
            assert site(standby, "promote")["role"] == "primary"
            primary, standby = standby, primary
            expect_read_only(standby.nodes[0], "SET", "a", "b")
            orders.await_more()
            await_copy(standby)
    orders.expect_all(primary.nodes[0])
    primary.nodes[0].call("SET", "last", "1")
    await_value(standby.nodes[0], "last", b"1")
    orders.expect_all(standby.nodes[0])


def test_after_a_forced_promotion_the_old_site_stops_and_follows_again(start_cluster):
    old, new, _ = start_pair(start_cluster)
    first, second = old.nodes[0], new.nodes[0]
    first.call("SET", "kept", "1")
    await_value(second, "kept", b"1")
    second.kill()
    first.call("SET", "lost", "1")
    first.kill()
    new.revive(second)
    assert "--force" in site(new, "promote", code=REFUSED)["error"]
    assert site(new, "promote", "--force", "--yes")["peer_may_write"]
    assert findings(new) == {"sites-may-both-write"}
    assert second.call("MGET", "kept", "lost") == [b"1", None]
    second.call("SET", "later", "1")

    old.revive(first)
    expect_read_only(first, "SET", "a", "b")
    await_phase(old, "fenced")
    assert findings(old) == {"site-superseded"} and first.call("GET", "lost") == b"1"
    assert finished(first, "why").returncode == CHECK_FAILED
    poll(lambda: not findings(new), PATIENCE, "the end of the warning")
    site(old, "follow", "--discard", "--yes")
    await_value(first, "later", b"1")
    assert first.call("MGET", "kept", "lost") == [b"1", None]


def test_no_site_is_given_up_while_the_other_one_lacks_data(start_cluster):
    old = start_cluster(nodes=1, options=QUICK)
    new = start_cluster(Standby(site(old, "invite")["token"], nodes=3, options=QUICK))
    await_copy(new)
    await_why(new.nodes[0], DONE, "Further failures without loss or outage: 1 disk or node")
    old.nodes[0].kill()
    site(new, "promote", "--force", "--yes")
    old.revive(old.nodes[0])
    await_phase(old, "fenced")
    new.keyspace("create", "single", "--on", new.nodes[2].status()["node"])
    new.nodes[2].kill()
    await_why(new.nodes[0], CHECK_FAILED, "keyspace single has no leader that answers")
    for cluster, words in (old, ("follow", "--discard", "--yes")), (new, ("remove",)):
        assert "may not have all its data" in site(cluster, *words, code=REFUSED)["error"]
    assert site(old, "follow", "--discard", "--force", "--dry-run")["outcome"] == "planned"


def test_a_promoted_site_warns_until_it_has_a_schedule_too(start_cluster, tmp_path):
    old, new, _ = start_pair(start_cluster)
    order = ("backup", "schedule", tmp_path / "store", "--unencrypted")
    told(old.nodes[0], *order)
    poll(lambda: site(new)["lacks_schedule"], PATIENCE, "the news of the schedule")
    assert not findings(new)
    old.nodes[0].kill()
    site(new, "promote", "--force", "--yes")
    new.nodes[0].kill()
    new.revive(new.nodes[0])
    poll(lambda: "site-unscheduled" in findings(new), PATIENCE, "the warning")
    told(new.nodes[0], *order)
    assert "site-unscheduled" not in findings(new)


class SecureStandby(SecureCluster):
    def __init__(self, primary):
        super().__init__(nodes=1, options=QUICK)
        self.operator, self.login = primary.operator, primary.login

    def found(self):
        words = ("init", "--data", self.nodes[0].data, "--shards", 1, "--standby")
        token = self.operator.does("site", "invite").strip()
        assert "add --secure" in self.operator.tries(*words, token).stderr
        self.operator.does(*words, token, "--secure")


def test_a_secured_standby_has_the_authority_and_the_users_of_its_primary(start_cluster, tmp_path):
    primary = start_cluster(SecureCluster(nodes=1, options=QUICK))
    plain = primary.operator.tries("backup", "schedule", tmp_path / "store", "--unencrypted")
    assert "must be encrypted" in plain.stderr and not (tmp_path / "store").exists()
    standby = start_cluster(SecureStandby(primary))
    with primary.connect(primary.nodes[0]) as client:
        client.call("ACL", "SETUSER", "shop", "on", ">password", "+@all", "~*")
        client.call("SET", "a", "1")
    there = ("--profile", primary.operator.profile, "--node", text_of(standby.nodes[0].http))
    poll(lambda: "lag_ms" in primary.operator.asks("site", *there), PATIENCE, "the first copy")
    primary.operator.does("site", "promote", *there)
    with primary.login.without_password(standby.nodes[0]) as client:
        with pytest.raises(Error, match="NOAUTH"):
            client.call("GET", "a")
        client.call("AUTH", "shop", "password")
        assert client.call("INCR", "a") == 2


def reaches(cluster: Cluster, phase: str, stops: threading.Event) -> bool:
    """Waits until a node of the cluster logs the phase once more."""
    line = f"this site is {phase} "
    before = sum(node.log().count(line) for node in cluster.nodes)
    while not stops.wait(0.001):
        if sum(node.log().count(line) for node in cluster.nodes) > before:
            return True
    return False


@pytest.mark.soak("standby", shows="a switch of sites outlives a kill in each of its phases")
def test_a_kill_in_any_phase_of_a_switch_loses_no_write(start_cluster):
    primary, standby, _ = start_pair(start_cluster, nodes=3)
    with Orders(primary, standby) as orders:
        for phase in ("quiescing", "closing", "handed-over", "promoting", "rejoining"):
            victims = standby if phase == "promoting" else primary
            leader, stops = victims.leader("system"), threading.Event()
            killer = threading.Thread(
                target=lambda: reaches(victims, phase, stops) and leader.kill()
            )
            killer.start()
            try:
                site(standby, "promote")
                poll(lambda: not killer.is_alive(), PATIENCE, f"the phase {phase}")
            finally:
                stops.set()
            victims.revive(leader)
            primary, standby = standby, primary
            orders.await_more()
            await_copy(standby)
    orders.expect_all(primary.nodes[0])
