"""Checks of the proxy under load: its memory, lost backends, churn, and its neighbours."""
import argparse
import concurrent.futures
import contextlib
import http.client
import json
import os
import signal
import statistics
import time
from collections.abc import Iterator

import pytest
from _cluster import Cluster, Node
from _idle import allow_descriptors, pss
from _tap import equal, expect, poll
from soak.claims import Claims
from soak.churn import SECONDS, SMALL_CACHE, Churn, age
from soak.flood import Bystander
from soak.nodes import new_cluster
from web_servers import Nginx, wrk

HUGE_BYTES, STREAM_MIB_MAX = 2 << 30, 4
READER_BYTES_PER_SECOND = 100 << 20
IDLE, IDLE_KIB_MAX = 10_000, 16
REFUSAL_MS_MAX = 10
RATE = 1000  # of the churn of a pipelined client, each second
LIMIT = 1000  # calls a second

# {size} routes and services live at a time. BACKEND stands for the port of the backend.
STEPS = """\
    PROXY.SET route {key}-{new} '{{"service":"{key}-{new}","host":"{key}-{new}"}}'
    SERVICE.REGISTER {key}-{new} {key}-{new} 127.0.0.1 BACKEND
    PROXY.SET service {key}-{new} '{{"retries":{turn}}}'
    PROXY.DELETE route {key}-{old}; PROXY.DELETE service {key}-{old}
    SERVICE.DEREGISTER {key}-{old} {key}-{old}; PROXY.LIST route AFTER {key}-{middle} COUNT 5"""


@contextlib.contextmanager
def proxied(
    chosen: argparse.Namespace, nodes: int, count: int, *options: str
) -> Iterator[tuple[Cluster, list[Nginx]]]:
    """A cluster whose route `web` leads to so many backends."""
    started = new_cluster(chosen, *options, nodes=nodes, proxy=True)
    with started as cluster, contextlib.ExitStack() as stack:
        backends = [Nginx(f"{cluster.directory}/backend-{i}") for i in range(count)]
        with cluster.nodes[0].resp_client(60) as client:
            for i, backend in enumerate(backends):
                stack.callback(backend.stop)
                backend.start()
                client.call("SERVICE.REGISTER", "web", f"web-{i}", "127.0.0.1", backend.ports[0])
            client.call("PROXY.SET", "route", "web", '{"service": "web"}')
        for node in cluster.nodes:
            poll(lambda: status_of(connect(node)) == 200, 30, f"the route at {node}")
        yield cluster, backends


def port_of(node: Node) -> int:
    return int([*node.proxy][-1])


def connect(node: Node) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(node.host, port_of(node), timeout=60)


def status_of(link: http.client.HTTPConnection, host: str = "web") -> int:
    link.request("GET", "/", headers={"Host": host})
    response = link.getresponse()
    response.read()
    return response.status


def memory_of(node: Node) -> int:
    assert node.process
    return int(pss(node.process.pid))


def read_slowly(node: Node) -> int:
    """Reads /huge, and returns the peak of the node's memory."""
    link = connect(node)
    link.request("GET", "/huge")
    response, buffer = link.getresponse(), bytearray(1 << 20)
    equal(response.status, 200, "the status")
    time.sleep(3)  # the backend could send gigabytes meanwhile
    begin, received, peak = time.monotonic(), 0, 0
    while count := response.readinto(buffer):
        if received % (64 << 20) < count:
            peak = max(peak, memory_of(node))
        received += count
        time.sleep(max(0, begin + received / READER_BYTES_PER_SECOND - time.monotonic()))
    equal(received, HUGE_BYTES, "bytes of the body")
    return peak


@pytest.mark.soak("proxy-memory", packages="test proxy")
def test_proxy_memory(claims: Claims, chosen: argparse.Namespace) -> None:
    """A body of 2 GiB and 10,000 idle connections take little memory (1 min)."""
    descriptors = allow_descriptors()
    with proxied(chosen, 1, 1) as (cluster, (backend,)):
        node = cluster.nodes[0]
        with open(f"{backend.directory}/huge", "wb") as file:
            file.truncate(HUGE_BYTES)
        with claims.claim(f"2 GiB to a slow reader take under {STREAM_MIB_MAX} MiB"):
            before = memory_of(node)
            grown = (read_slowly(node) - before) / 2**20
            print(f"  the node has grown by {grown:.2f} MiB", flush=True)
            expect(grown < STREAM_MIB_MAX, "it buffers the body")
        with claims.claim(f"{IDLE:,} idle connections take under {IDLE_KIB_MAX} KiB each"):
            expect(descriptors >= 16_384, "this needs 16,384 descriptors (ulimit -Hn)")
            before, links = memory_of(node), [connect(node) for _ in range(IDLE)]
            equal({status_of(link) for link in links}, {200}, "the statuses")
            each = (memory_of(node) - before) / IDLE / 1024
            print(f"  each takes {each:.1f} KiB", flush=True)
            # This fails on a connection that the node has closed.
            equal({status_of(link) for link in links}, {200}, "the statuses afterwards")
            expect(each < IDLE_KIB_MAX, "they keep their buffers")


def expect_quick_refusals(node: Node) -> None:
    link, times = connect(node), []
    for _ in range(200):
        begin = time.monotonic()
        status = status_of(link)
        times.append((time.monotonic() - begin) * 1000)
        expect(status in (502, 503), f"the status is {status}")
    median = statistics.median(times)
    print(f"  first {times[0]:.2f} ms, median {median:.2f} ms, worst {max(times):.2f} ms")
    expect(max(times[0], median) <= REFUSAL_MS_MAX, "the client has to wait")


def kill(backend: Nginx) -> None:
    for pid in backend.pids():
        os.kill(pid, signal.SIGKILL)
    backend.stop()


@pytest.mark.soak("proxy-failover", packages="test proxy")
def test_proxy_failover(claims: Claims, chosen: argparse.Namespace) -> None:
    """No GET fails when a backend is killed under load (1 min)."""
    seconds = chosen.seconds or 20
    with proxied(chosen, 1, 3) as (cluster, backends):
        node = cluster.nodes[0]
        with claims.claim("no GET fails when one of three backends is killed under load"):
            with concurrent.futures.ThreadPoolExecutor() as pool:
                running = pool.submit(wrk, port_of(node), "/", 64, seconds)
                time.sleep(seconds / 2)
                kill(backends[0])
            figures = running.result()
            with node.resp_client() as client:
                retries = json.loads(client.call("PROXY.STATS", "web"))["services"][0]["retries"]
            print(f"  {figures['requests']:,.0f} requests, {retries} retries", flush=True)
            expect(retries, "no request has met the dead backend")
            equal(figures["broken"] + figures["refused"], 0, "failed requests")
        for backend in backends[1:]:
            kill(backend)
        with claims.claim(f"with all backends dead, the answer comes in {REFUSAL_MS_MAX} ms"):
            expect_quick_refusals(node)
        with node.resp_client() as client:
            for i in range(len(backends)):
                client.call("SERVICE.DEREGISTER", "web", f"web-{i}")
            client.call("SERVICE.FIND", "NAME", "web")  # so that the copy of the node is current
        with claims.claim(f"with none registered, the answer comes in {REFUSAL_MS_MAX} ms"):
            expect_quick_refusals(node)


class RouteChurn(Churn):
    """After each round, it sends requests through the routes that the round has added last."""

    def __init__(self, backend: int, pipelined: bool) -> None:
        super().__init__("routes", STEPS.replace("BACKEND", str(backend)), pipelined)

    def send(self, node: Node, commands: list[str]) -> list[str]:
        errors = super().send(node, [*commands, "SERVICE.FIND NAME web"])
        hosts = [one.split()[1] for one in commands if one.startswith("SERVICE.REGISTER")][-20:]
        with contextlib.closing(connect(node)) as link:
            statuses = {host: status_of(link, host) for host in hosts}
        return errors + [f"{host}: {status}" for host, status in statuses.items() if status != 200]


@pytest.mark.soak("proxy-ageing", packages="test proxy")
def test_proxy_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on routes and instances, no cost grows (5 min)."""
    with proxied(chosen, 3, 1, *SMALL_CACHE) as (cluster, (backend,)):
        with cluster.nodes[0].resp_client() as client:
            client.call("PROXY.DELETE", "route", "web")  # it would stand in for a missing route
        churns: list[Churn] = [RouteChurn(backend.ports[0], piped) for piped in (True, False)]
        age(claims, cluster, "@names", churns, RATE, chosen.seconds or SECONDS)


@pytest.mark.soak("proxy-flood", packages="test proxy", build="asterias asterias-load")
def test_proxy_flood(claims: Claims, chosen: argparse.Namespace) -> None:
    """256 clients of the proxy hardly delay a SET, and cause no election (3 min)."""
    seconds = chosen.seconds or 60
    limited = {"service": "web", "path": "/large", "limit": {"by": "all", "calls": LIMIT}}
    with proxied(chosen, 3, 1, "--balance", "off") as (cluster, _):
        port = port_of(cluster.leader())
        with cluster.nodes[0].resp_client() as client:
            client.call("PROXY.SET", "route", "limited", json.dumps(limited))
        # The first request under a limit makes the keyspace of the limits.
        poll(lambda: wrk(port, "/large", 1, 1) and "@limits" in cluster.groups(), 30, "@limits")
        bystander = Bystander(claims, cluster, chosen, seconds)
        for path, about in (("/", "256 clients"), ("/large", "256 clients under a rate limit")):
            with concurrent.futures.ThreadPoolExecutor() as pool:
                flood = pool.submit(wrk, port, path, 256, seconds + 1)
                bystander.claim_little_delay(about, delay_ms_max=50)
            with claims.claim(f"{about} are all answered, and no more pass than may"):
                figures = flood.result()
                passed = figures["requests"] - figures["refused"]
                print(f"  {figures['per_second']:.0f}/s, of which {passed:.0f} passed", flush=True)
                equal(figures["broken"], 0, "requests without a response")
                lasted = figures["requests"] / figures["per_second"]
                allowed = LIMIT * (lasted + 2) if path == "/large" else figures["requests"]
                least = min(allowed, figures["requests"]) / 2
                expect(least <= passed <= allowed, f"{least:.0f} to {allowed:.0f} should pass")
                expect(path == "/" or figures["refused"] > 0, "they wait instead of being refused")
        bystander.claim_no_election()
