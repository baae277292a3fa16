"""Balancing, retries, breakers and limits, while instances and nodes fail."""
import collections
import concurrent.futures
import contextlib
import itertools
import re
import socket
import threading

import pytest
from _cli import asterias
from _cluster import HOST, fetch
from _locks import code_of, surely
from _tap import PATIENCE, SHORT_PATIENCE, poll


def at_once(count, action):
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        return list(pool.map(lambda _: action(), range(count)))


def holding(backend):
    """The backend answers when the event is set."""
    go = threading.Event()
    backend.act = lambda to: (go.wait(SHORT_PATIENCE), to.answer(200, backend.id.encode()))
    return go


def test_round_robin_follows_the_weights_and_a_hash_stays(site):
    light, heavy = site.add(), site.add("WEIGHT", 3)
    site.policy(balance="round-robin")
    counts = collections.Counter(site.ask().body.decode() for _ in range(20))
    assert counts == {light.id: 5, heavy.id: 15}
    site.policy(hash_by="cookie:cart")
    first = [site.ask(cookie=f"a=b; cart={i}").body for i in range(40)]
    assert len(set(first)) == 2
    third = site.add().id.encode()
    assert all(site.ask(cookie=f"cart={i}").body in (first[i], third) for i in range(40))


def test_a_busy_instance_is_avoided_and_a_drained_one_finishes(site):
    busy = site.add()
    go = holding(busy)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        held = pool.submit(site.ask)
        site.await_requests(1)
        site.policy(calls_max=1)
        assert site.ask().cause == "busy"
        site.policy()
        free = site.add()
        assert {site.ask().body.decode() for _ in range(10)} == {free.id}
        site.rule("drain", busy.id, {})
        surely(site.node, "PROXY.DELETE", "route", site.name)
        go.set()
        assert held.result().body.decode() == busy.id
    site.route()
    assert {site.ask().body.decode() for _ in range(10)} == {free.id}


def test_no_get_fails_while_an_instance_dies_and_routes_change(site):
    backends = [site.add() for _ in range(3)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(at_once, 400, lambda: site.ask().status)
        site.await_requests(50)
        # It dies with a request, and never within a response.
        backends[0].act = lambda handler: handler.raw()
        site.route(response_headers={"set": {"A": "b"}})
        assert set(load.result()) == {200}
    backends[0].kill()
    assert set(at_once(30, lambda: site.ask().status)) == {200}
    assert site.stats()["ejected"] == [backends[0].id]


def test_only_an_idempotent_request_is_sent_again(site):
    for _ in range(2):
        site.add().act = lambda handler: handler.raw()
    site.policy(retries=1)

    def deliveries(method, **headers):
        assert site.ask(method, "/", b"order", **headers).code == "UNKNOWN"
        bodies = [backend.seen.pop().body for backend in site.backends if backend.seen]
        assert set(bodies) == {b"order"}
        return len(bodies)

    assert [deliveries("POST"), deliveries("PUT")] == [1, 2]
    assert deliveries("POST", idempotency_key="7") == 2
    for backend in site.backends:
        backend.kill()
    assert site.ask("POST").code == "TRYAGAIN"


def test_retries_stay_within_their_budget(site):
    for _ in range(3):
        site.add().act = lambda handler: handler.answer(503)
    site.policy(retry_percent=10, eject_after=0, breaker={"failure_percent": 0})
    with site.node.resp_client() as client:
        client.send(f"SERVICE.CALL {site.name} GET /\r\n".encode() * 150)
        assert {client.reply()[0] for _ in range(150)} == {503}
    retries = sum(len(backend.seen) for backend in site.backends) - 150
    # A slow run may see the budget of a second window.
    assert retries == site.stats()["retries"] and 100 <= retries <= 2 * 100 + 15


def test_without_a_policy_a_path_that_fails_affects_no_other(site):
    def act(handler):
        handler.answer(int(handler.path[1:] or 200), handler.server.id.encode())

    for _ in range(2):
        site.add().act = act
    statuses = 10 * [502, 503, 504]
    answers = [site.ask("GET", f"/{status}") for status in statuses]
    assert [(one.status, one.cause) for one in answers] == [(one, None) for one in statuses]
    assert sum(len(backend.seen) for backend in site.backends) == len(statuses)
    assert site.stats()["ejected"] == [] and site.ask().status == 200


def test_a_slow_path_ejects_no_instance_and_opens_no_breaker(site):
    waits = [holding(site.add()) for _ in range(2)]
    site.policy(timeout="20ms")
    assert set(at_once(40, lambda: site.ask().cause)) == {"timeout"}
    assert (site.stats()["ejected"], site.stats()["breaker"]) == ([], "closed")
    for go in waits:
        go.set()


def test_a_policy_can_ask_for_retries_ejections_and_a_breaker_after_503(site):
    bad, good = site.add(), site.add()
    bad.act = lambda handler: handler.answer(503)
    site.policy(balance="round-robin", retries=1, eject_after=2, eject_for="1h", breaker={})
    assert {site.ask().status for _ in range(6)} == {200}
    assert site.stats()["ejected"] == [bad.id]
    good.act = bad.act
    assert "breaker-open" in [site.ask().cause for _ in range(30)]


def test_an_instance_that_is_gone_fails_no_request_when_the_budget_is_spent(site):
    site.add()
    site.add().kill()
    site.policy(balance="round-robin", retry_percent=0, eject_after=0)
    assert set(at_once(300, lambda: site.ask("POST").status)) == {200}


def test_an_instance_with_a_full_backlog_is_tried_again(site):
    with socket.create_server((HOST, 0), backlog=0) as listener:
        listener.settimeout(SHORT_PATIENCE)
        site.register(site.name, listener.getsockname()[1])
        site.policy(connect_timeout="500ms", retries=10)
        counted = f'asterias_proxy_retries_total{{service="{site.name}"}} [1-9]'
        with concurrent.futures.ThreadPoolExecutor() as pool:
            with socket.create_connection(listener.getsockname()):
                asked = pool.submit(site.ask)
                poll(
                    lambda: re.search(counted, fetch(site.node.http, "/metrics")),
                    PATIENCE,
                    "a retry",
                )
            while not (accepted := listener.accept()[0]).recv(2**16):
                accepted.close()
            with accepted:
                accepted.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
                assert asked.result().status == 204


def test_a_breaker_opens_closes_after_a_trial_and_obeys_an_operator(site):
    backend = site.add()
    backend.act = lambda handler: handler.answer(502)
    site.policy(breaker={"calls_min": 4, "window": "1h", "pause": "1h"})
    assert [site.ask().cause for _ in range(6)] == 4 * [None] + 2 * ["breaker-open"]
    assert int(site.ask().headers["Retry-After"]) > 3000 and len(backend.seen) == 4
    assert f"circuit breaker of {site.name}" in fetch(site.node.http, "/v1/why")
    gauge = f'asterias_proxy_open_breakers{{service="{site.name}"}} '
    assert gauge + "1" in fetch(site.node.http, "/metrics")
    backend.act = None
    site.add()
    assert site.ask().status == 200 and site.stats()["breaker"] == "closed"
    assert gauge + "0" in fetch(site.node.http, "/metrics")
    site.rule("breaker", site.name, {"state": "open"})
    poll(lambda: site.stats()["by_hand"], SHORT_PATIENCE, "the breaker without a call")
    assert site.ask().cause == "breaker-open"
    surely(site.node, "PROXY.DELETE", "breaker", site.name)
    site.settle()
    assert site.ask().status == 200


def test_only_the_timeout_of_the_service_counts_against_it(site):
    go = holding(site.add())
    site.policy(breaker={"calls_min": 1, "pause": "1h"})
    assert [site.ask(asterias_timeout="20").status for _ in range(2)] == [504, 504]
    site.policy(timeout="20ms", breaker={"calls_min": 1, "pause": "1h"})
    assert [site.ask().cause for _ in range(2)] == ["timeout", "breaker-open"]
    go.set()


def test_a_service_without_instances_leaves_no_state_behind(site):
    backend = site.add()
    assert site.ask().status == 200 and site.stats()["calls"] == 1
    surely(site.node, "SERVICE.DEREGISTER", site.name, backend.id)
    site.settle()
    assert site.ask().cause == "no-instance"
    poll(
        lambda: site.name.encode() not in surely(site.node, "PROXY.STATS", site.name),
        SHORT_PATIENCE,
        "none",
    )


def test_the_refusal_of_an_upload_arrives_although_the_instance_resets(site):
    def refuse(listener):
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as client:
                    client.recv(2**16)
                    client.sendall(b"HTTP/1.1 413 Too Large\r\nContent-Length: 2\r\n\r\nno")

    def upload():
        with site.connect() as client:
            head = f"POST / HTTP/1.1\r\nHost: {site.name}\r\nContent-Length: {2**24}\r\n\r\n"
            with contextlib.suppress(OSError):
                client.sendall(head.encode() + bytes(2**21))
            return client.recv(12)

    with socket.create_server((HOST, 0)) as listener:
        threading.Thread(target=refuse, args=[listener], daemon=True).start()
        site.register(site.name, listener.getsockname()[1])
        assert {upload() for _ in range(100)} == {b"HTTP/1.1 413"}
        listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.cluster(nodes=1, proxy=True)
def test_at_the_quota_a_rule_is_refused_and_can_be_deleted(cluster, sites):
    site = sites(cluster.nodes[0])
    site.policy(timeout="1s")
    asterias(site.node, "keyspace", "set", "@names", "--bytes-max", "1")
    rules = (("PROXY.SET", "service", f"other{n}", "{}") for n in itertools.count())
    poll(lambda: code_of(surely(site.node, *next(rules))) == "OOM", PATIENCE, "the refusal")
    assert surely(site.node, "PROXY.DELETE", "service", site.name) == 1


def test_an_address_outside_the_list_is_not_called(start_cluster, sites):
    cluster = start_cluster(nodes=1, proxy=True, options=["--check-networks", "none"])
    site = sites(cluster.nodes[0])
    backend = site.add()
    assert b"check-networks" in site.ask().body and not backend.seen


@pytest.mark.cluster(nodes=1, proxy=True)
def test_a_node_that_stops_finishes_its_requests(cluster, sites):
    site = sites(cluster.nodes[0])
    go = holding(site.add())
    with concurrent.futures.ThreadPoolExecutor() as pool:
        held = pool.submit(site.ask)
        site.await_requests(1)
        stopped = pool.submit(site.node.terminate, 30)
        poll(lambda: "stopping" in site.node.log(), SHORT_PATIENCE, "the stop")
        go.set()
        assert (held.result().status, stopped.result()) == (200, 0)


@pytest.mark.cluster(proxy=True)
def test_a_rate_holds_for_the_cluster_and_the_proxy_needs_no_majority(cluster, sites):
    first, second, third = cluster.nodes
    site = sites(first)
    site.add()
    site.route("-few", path="/few", limit={"by": "header:X-Tenant", "calls": 6, "per": "1d"})
    for node in cluster.nodes:
        site.settle(node)

    def admitted(tenant, nodes):
        answers = [site.ask("GET", "/few", node=node, x_tenant=tenant) for node in nodes]
        assert all(one.status == 200 or int(one.headers["Retry-After"]) > 0 for one in answers)
        return sum(one.status == 200 for one in answers)

    # The nodes count by themselves while the keyspace of the limits is being created.
    tenants = (f"t{i}" for i in range(1000))
    poll(
        lambda: admitted(next(tenants), 4 * cluster.nodes) == 6, PATIENCE, "one limit for all nodes"
    )
    revision = first.metric("asterias_names_revision")
    poll(
        lambda: first.metric("asterias_names_saved_revision") >= revision,
        PATIENCE,
        "the saved copy",
    )
    for node in (second, third, first):
        node.kill()
    first.start()
    poll(first.status, PATIENCE, "the node")
    poll(lambda: site.ask().status == 200, PATIENCE, "the route of the saved copy")
    assert admitted("alone", 9 * [first]) == 6
