"""An instance that stops answering leaves DNS and watches, whichever node has checked it."""
import json

import pytest
from _cli import asterias
from _cluster import run
from _locks import code_of, fields, leader_first, surely
from _names import Backend, await_records, instances, records, register
from _resp import encode
from _secure import SecureCluster
from _tap import PATIENCE, SHORT_PATIENCE, poll

WEB = "web.service.asterias."
OFTEN = ("EVERY", 100)


def await_reason(node, identity, text):
    def reason():
        return instances(node, "ALL", "ID", identity)[identity]["reason"] or b""

    poll(lambda: text in reason().decode(), PATIENCE, f"{identity} fails with '{text}'")


@pytest.mark.cluster(dns=True)
def test_a_failure_is_noticed_although_the_checking_node_has_died(cluster):
    with Backend("127.0.0.2") as first, Backend("127.0.0.3") as second:
        register(cluster.nodes[0], "web", "a", first.host, first.port, "HTTP", "/up", *OFTEN)
        # Only the first check of a new leader can notice this one in time.
        register(cluster.nodes[0], "web", "b", second.host, second.port, "TCP", "EVERY", 3_600_000)
        for node in cluster.nodes:
            await_records(node, WEB, [first.host, second.host])
        checker, *others = leader_first(cluster, "@names")
        watch = others[0].resp_client(PATIENCE)
        cursor = fields(watch.call("SERVICE.WATCH", "ID", "b"))["cursor"]
        watch.send(encode("SERVICE.WATCH", "ID", "b", "CURSOR", cursor, "WAIT", 0))
        second.__exit__()
        checker.kill()
        assert fields(watch.reply())["gone"] == [b"b"]
        first.status = None
        for node in cluster.running():
            await_records(node, WEB, [])
        first.status = 204
        for node in cluster.running():
            await_records(node, WEB, [first.host])


@pytest.mark.cluster(nodes=1, dns=True)
def test_checks_follow_no_redirect_and_write_only_changes(cluster, node):
    with Backend("127.0.0.2") as up, Backend("127.0.0.3", 302) as moved:
        moved.location = f"http://{up.host}:{up.port}/redirected"
        patient = ("EVERY", 200, "FAILURES", 100)
        register(node, "web", "up", up.host, up.port, "HTTP", "/up?x=1", *patient)
        register(node, "web", "moved", moved.host, moved.port, "HTTP", "/", "TIMEOUT", 60_000)
        await_reason(node, "moved", "status 302")
        await_records(node, WEB, [up.host])

        def commit():
            groups = node.status(SHORT_PATIENCE)["groups"]
            return [one["commit"] for one in groups if one["keyspace"] == "@names"]

        up.status = 500  # fewer times than FAILURES
        before, asked = commit(), len(up.paths)
        poll(lambda: len(up.paths) > asked + 2, PATIENCE, "three more checks")
        up.status = 200
        assert commit() == before
        assert set(up.paths) == {"/up?x=1"}

        node_words = ["config", "set", "check-networks"]
        asterias(node, *node_words, moved.host)
        poll(
            lambda: surely(node, "CONFIG", "GET", "check-networks")[1] == b"127.0.0.3",
            PATIENCE,
            "set",
        )
        refused = surely(node, "SERVICE.REGISTER", "web", "x", f"::ffff:{up.host}", up.port, "TCP")
        assert code_of(refused) == "NOPERM" and "check-networks" in str(refused)
        assert run(*node_words, "10.0.0.0/33", "--node", cluster.endpoints()).returncode != 0


@pytest.mark.cluster(nodes=1)
def test_a_narrower_list_stops_the_checks_and_why_says_so(cluster, node):
    with Backend("127.0.0.2") as backend:
        register(node, "web", "a", backend.host, backend.port, "HTTP", "/", *OFTEN)
        surely(node, "SERVICE.LINK", "db", "nowhere")
        poll(lambda: instances(node), PATIENCE, "a is healthy")
        asterias(node, "config", "set", "check-networks", "none")
        poll(lambda: not instances(node), PATIENCE, "a fails")
        why = json.loads(run("why", "--json", "--node", cluster.endpoints()).stdout)
        told = " ".join(finding["what"] for finding in why["findings"])
        for words in ("check the instance 'a'", "healthy in the service 'web'", "the link 'db'"):
            assert words in told
        asterias(node, "config", "unset", "check-networks")
        poll(lambda: instances(node), PATIENCE, "a is healthy again")
        assert node.terminate(PATIENCE) == 0


@pytest.mark.cluster(nodes=1, dns=True)
def test_an_instance_ends_with_its_lease(node):
    register(node, "web", "long", "10.0.0.1", 80, "TTL", 600_000)
    register(node, "web", "short", "10.0.0.2", 80, "TTL", 200)
    poll(lambda: set(instances(node, "ALL")) == {"long"}, PATIENCE, "the short lease ends")
    await_records(node, WEB, ["10.0.0.1"])
    assert code_of(surely(node, "SERVICE.RENEW", "web", "short")) == "NOLEASE"
    assert code_of(surely(node, "SERVICE.RENEW", "other", "long")) == "NOLEASE"
    assert surely(node, "SERVICE.RENEW", "web", "long") == 600_000


def test_checks_and_dns_need_no_tls_in_a_secure_cluster():
    with SecureCluster(nodes=1, dns=True) as cluster, Backend("127.0.0.2") as backend:
        address = f"{backend.host}:{backend.port}"
        cluster.operator.does("service", "register", "web", address, "--http", "/", "--every", "1")
        node = cluster.nodes[0]
        poll(lambda: records(node, WEB, tcp=True) == [backend.host], PATIENCE, "a healthy instance")


@pytest.mark.cluster(dns=True)
def test_a_waiting_watch_learns_that_its_node_is_cut_off(cluster):
    node, *others = cluster.nodes
    register(node, "web", "a", "10.0.0.1", 80)
    with node.resp_client(PATIENCE) as watch:
        cursor = fields(watch.call("SERVICE.WATCH", "NAME", "web"))["cursor"]
        watch.send(encode("SERVICE.WATCH", "NAME", "web", "CURSOR", cursor, "WAIT", 0))
        for other in others:
            other.kill()
        assert fields(watch.reply())["stale"] == 1
