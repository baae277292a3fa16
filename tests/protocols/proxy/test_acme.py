"""The cluster obtains and renews certificates from Pebble, and waits when a CA tells it to."""
import json
import ssl
import time

import pytest
from _certificates import EAB_ID, EAB_KEY, Balancer, Pebble, await_finding, get, listed
from _cli import REFUSED, USAGE, told
from _cluster import HOST
from _tap import PATIENCE, poll
from _tls import certificates
from _web import QuietHandler, WebServer

CHALLENGE = "/.well-known/acme-challenge/"


def await_trouble(node, name, part):
    poll(lambda: part in listed(node, name)["acme"]["trouble"], PATIENCE, f"the trouble '{part}'")


@pytest.mark.soak("acme")
@pytest.mark.cluster(nodes=1, proxy=True)
def test_pebble_issues_and_renews_and_a_failure_keeps_the_old_certificate(cluster, tmp_path):
    """Pebble issues and renews certificates, also while the leader is killed."""
    (node,) = cluster.nodes
    with Balancer(cluster) as balancer, Pebble(tmp_path, balancer.address[1]) as pebble:
        pebble.set_account(node)
        told(node, "certificate", "order", "shop", "--hosts", "shop.example,www.shop.example")
        await_trouble(node, "shop", "requires an external account")
        pebble.set_account(node, "--eab-id", EAB_ID, "--email", "ops@shop.example")
        first = pebble.await_served([node], "www.shop.example")
        row = listed(node, "shop")
        lifetime = row["not_after_ms"] - row["not_before_ms"]
        assert row["acme"]["next_attempt_ms"] == row["not_after_ms"] - lifetime // 3

        told(node, "certificate", "renew", "shop")
        second = pebble.await_served([node], "shop.example", unlike=first)

        balancer.refuses = True
        told(node, "certificate", "renew", "shop")
        assert "could not validate" in await_finding(node, "acme-failing")["what"]
        assert pebble.await_served([node], "shop.example") == second
    assert node.metric("asterias_acme_issued_total") == 2
    assert EAB_KEY not in node.log() + json.dumps(told(node, "certificate", "list"))


class RateLimit(QuietHandler):
    def do_GET(self):
        self.record(b"")
        problem = {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many"}
        body = json.dumps(problem).encode()
        self.send_response(200 if self.path == "/fine" else 429)
        self.send_header("Retry-After", "7200")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def pausing_authority(tmp_path):
    certificates(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.crt", tmp_path / "server.key")
    return WebServer(RateLimit, tls=tls)


@pytest.mark.cluster(nodes=1, proxy=True)
def test_a_pause_in_a_successful_response_does_not_hold_up_the_next_attempt(cluster, tmp_path):
    (node,) = cluster.nodes
    with pausing_authority(tmp_path) as authority:
        account = ("certificate", "acme", "set", f"https://{HOST}:{authority.server_port}/fine")
        told(node, *account, "--accept-terms", "--directory-ca", tmp_path / "ca.crt")
        told(node, "certificate", "order", "shop.example")
        await_trouble(node, "shop.example", "no ACME directory")
    assert listed(node, "shop.example")["acme"]["next_attempt_ms"] <= 1000 * (time.time() + 60)


@pytest.mark.cluster(nodes=1, proxy=True)
def test_the_authority_is_named_and_verified_and_its_pause_is_kept(cluster, tmp_path):
    (node,) = cluster.nodes
    with pausing_authority(tmp_path) as authority:
        directory = f"https://{HOST}:{authority.server_port}/dir"
        account = ("certificate", "acme", "set", directory)
        told(node, "certificate", "order", "shop.example", code=REFUSED)
        assert "--accept-terms" in told(node, *account, code=USAGE)["error"]
        told(node, *account[:3], directory.replace("https", "http"), "--accept-terms", code=USAGE)
        told(node, *account, "--accept-terms")
        wildcard = told(node, "certificate", "order", "all", "--hosts", "*.example", code=USAGE)
        assert "dns-01" in wildcard["error"]

        told(node, "certificate", "order", "shop.example")
        await_trouble(node, "shop.example", "certificate verify failed")
        assert authority.seen == []
        told(node, *account, "--accept-terms", "--directory-ca", tmp_path / "ca.crt")
        await_trouble(node, "shop.example", "too many (rateLimited)")
        due_ms = listed(node, "shop.example")["acme"]["next_attempt_ms"]
        told(node, "certificate", "renew", "shop.example")
        assert listed(node, "shop.example")["acme"]["next_attempt_ms"] == due_ms
        assert len(authority.seen) == 1

    thumbprint = told(node, "certificate", "list")["account"]["thumbprint"]
    assert get(node.proxy, CHALLENGE + "a-1", "SHOP.example:80") == (200, f"a-1.{thumbprint}")
    for token, host in (("a-1", "other.example"), ("<b>", "shop.example"), ("", "shop.example")):
        assert get(node.proxy, CHALLENGE + token, host)[0] == 404
    told(node, "certificate", "acme", "remove")
    poll(
        lambda: get(node.proxy, CHALLENGE + "a", "shop.example")[0] == 404, PATIENCE, "the removal"
    )
    assert "no ACME account" in await_finding(node, "acme-failing")["what"]


@pytest.mark.soak("acme")
@pytest.mark.cluster(proxy=True)
def test_an_order_outlives_its_node_and_all_nodes_serve_each_renewal(cluster, tmp_path):
    with Balancer(cluster) as balancer, Pebble(tmp_path, balancer.address[1], 60) as pebble:
        pebble.set_account(cluster.nodes[0], "--eab-id", EAB_ID)
        balancer.is_open.clear()
        told(cluster.nodes[0], "certificate", "order", "shop.example")
        assert balancer.is_asked.wait(PATIENCE)
        leader = cluster.leader("@names")
        leader.kill()
        balancer.is_open.set()
        first = pebble.await_served(cluster.running(), "shop.example")
        assert pebble.count("Added order") == 1

        cluster.revive(leader)
        old = listed(leader, "shop.example")
        pebble.await_served(cluster.nodes, "shop.example", unlike=first)
        left_ms = old["not_after_ms"] - listed(leader, "shop.example")["not_before_ms"]
        assert 0 < left_ms <= 21_000
        assert pebble.count("Added order") == 2

        # Pebble may reuse an authorization in spite of its setting, but a new host has none.
        # It validates three times, and the balancer gives each node one of these requests.
        balancer.reached.clear()
        told(leader, "certificate", "order", "new.example")
        pebble.await_served(cluster.nodes, "new.example")
        assert balancer.reached == set(cluster.nodes)
        told(leader, "certificate", "remove", "new.example")

    told(leader, "certificate", "acme", "remove")
    for code in ("proxy-certificate-expiring", "proxy-certificate-expired"):
        await_finding(cluster.leader("@names"), code)
