"""Checks that a node stays within the setting `memory`, whatever its clients do."""
import collections
import contextlib
import os
import resource
import socket
import threading
import time
from collections.abc import Callable, Iterator

import _amqp
import _etcd
import _kafka
import _mqtt
import _s3
import pytest
from _cluster import PATIENT, Cluster, Node, fetch, run
from _http import Http
from _resp import encode
from _tap import PATIENCE, expect, poll
from _usage import MIB, peak_memory_bytes
from soak.claims import Claims

MEMORY_MIB = 512
KEYS = 200
VALUE = os.urandom(1_000_000)
Write = Callable[[int], object]


def redis(node: Node) -> Write:
    client = node.resp_client(PATIENCE)
    return lambda number: client.call("SET", f"key{number}", VALUE)


def http(node: Node) -> Write:
    client = Http(node)
    client.link.timeout = PATIENCE
    return lambda n: expect(client.ask("PUT", f"/v1/kv/key{n}", VALUE).status < 300, "refused")


def s3(node: Node) -> Write:
    client = _s3.client(node, attempts=1)
    return lambda number: client.put_object(Bucket="flood", Key=str(number), Body=8 * VALUE)


def kafka(node: Node) -> Write:
    wire, batch = _kafka.Wire(node), _kafka.batch(VALUE)
    return lambda number: expect(wire.produce("flood", batch, number % 8)[0] == 0, "refused")


def amqp(node: Node) -> Write:
    channel = _amqp.confirming(_amqp.connect(node.amqp, heartbeat=0))
    channel.queue_declare("flood", durable=True)
    return lambda _: channel.basic_publish("", "flood", VALUE)


def mqtt(node: Node) -> Write:
    client = _mqtt.Client(node.mqtt)
    return lambda number: client.publish(f"flood/{number}", VALUE, retain=True)


def etcd(node: Node) -> Write:
    routes, value = _etcd.serving(node.etcd), VALUE[:400_000].hex()
    return lambda number: routes.put(str(number), value)


WRITERS = (redis, http, s3, kafka, amqp, mqtt, etcd)


def flood(node: Node, clients: int, seconds: int) -> None:
    writers = [(make.__name__, make(node)) for make in clients * WRITERS]
    done: list[str] = []
    failed: list[str] = []
    end = time.monotonic() + seconds

    def work(port: str, write: Write) -> None:
        try:
            while time.monotonic() < end:
                write(len(done) % KEYS)
                done.append(port)
        except Exception as error:
            failed.append(f"{port}: {error!r}")

    threads = [threading.Thread(target=work, args=writer) for writer in writers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print(f"  writes: {dict(collections.Counter(done))}")
    expect(not failed, f"{len(failed)} clients failed: {set(failed)}")


@contextlib.contextmanager
def deaf_clients(node: Node, count: int) -> Iterator[None]:
    get = "GET {} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"
    with _kafka.Wire(node) as wire, contextlib.ExitStack() as stack:
        for number in range(count):
            key = f"key{number // 4 % KEYS}"
            address, request = [
                (node.resp, encode("GET", key)),
                (node.http, get.format(f"/v1/kv/{key}").encode()),
                (node.s3, get.format("/flood/0").encode()),
                (node.kafka, wire.frame(_kafka.fetch_request("flood", {0: 0}))),
            ][number % 4]
            link = stack.enter_context(socket.socket())
            # With the large packets of loopback, the kernel would take megabytes of each reply.
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
            link.connect(address)
            link.sendall(8 * request)
        yield


@pytest.mark.soak("small-memory", build="asterias")
@pytest.mark.cluster(
    options=["--memory", f"{MEMORY_MIB}MiB", *PATIENT],
    **dict.fromkeys(("s3", "kafka", "amqp", "mqtt", "etcd"), True),
)
def test_small_memory(
    cluster: Cluster, claims: Claims, clients: int = 16, seconds: int = 15
) -> None:
    """A node stays within 512 MiB under floods, with clients that do not read, and at a start."""
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    node = cluster.nodes[0]
    _s3.make_bucket(_s3.client(node), "flood")
    _kafka.wait_for_brokers(cluster)
    with _kafka.Wire(node) as wire:
        wire.create(8, name="flood")
    for make in WRITERS:
        make(node)(0)
    established = node.resp_client(PATIENCE)
    for number in range(KEYS):
        established.call("SET", f"key{number}", VALUE)

    @contextlib.contextmanager
    def within(when: str) -> Iterator[None]:
        with claims.claim(f"each node stays within {MEMORY_MIB} MiB {when}"):
            yield
            peaks = [peak_memory_bytes(one.process.pid) // MIB for one in cluster.running()]
            closed = node.metric("asterias_net_memory_closed_total")
            print(f"  peaks: {peaks} MiB, and {closed:.0f} connections closed")
            expect(max(peaks) < MEMORY_MIB, f"{peaks} MiB")

    with within("under floods at all ports"):
        flood(node, clients, seconds)
    with within("under the same floods with a peer down"):
        cluster.nodes[2].terminate(PATIENCE)
        flood(node, clients, seconds)
    with within("with 2,000 clients that do not read"), deaf_clients(node, 2000):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            established.call("SET", "key0", VALUE)
            fetch(node.http, "/readyz")
            time.sleep(0.2)
        expect(node.call("PING") == "PONG", "a new client is served")
    with within("through a restart, and while the peer catches up"):
        cluster.restart(*cluster.running())
        cluster.revive(cluster.nodes[2])
        why = ("why", "--node", "{}:{}".format(*node.http))
        poll(lambda: "All is well" in run(*why).stdout, 3 * PATIENCE, "all being well")
