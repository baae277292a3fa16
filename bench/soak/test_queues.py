"""Checks of queues: after churn, with a long backlog, in great number, and under a flood."""
import argparse
import concurrent.futures
import contextlib
import threading
import time
import typing

import pika  # type: ignore
import pytest
from _background import beside
from _cluster import Cluster, Node
from _growth import command as operate, listed
from _locks import fields, surely
from _resp import Error, Resp
from _tap import equal, expect, poll
from soak.claims import Claims
from processes import pss_mib
from rabbitmq import Rabbit
from soak.churn import SECONDS, SMALL_CACHE, Churn, age
from soak.flood import Bystander
from soak.nodes import (
    BESIDE_CACHE_MIB,
    FILL_SECONDS_MAX,
    disk_mib,
    expect_within,
    largest_engine,
    load,
    new_cluster,
    percent_of_core,
    processor_seconds,
)

RATE = 2000  # of a pipelined client, each second
WINDOW = 100  # of unconfirmed messages, and the prefetch
SHORT_BACKLOG = 100_000
FLOOD_BACKLOG_MAX = 1_000_000  # a longer one is purged, so that a long flood fits on the disk
BACKLOG_MIB_MAX = 100
LEFT_BYTES_MAX = 32 << 20  # in an engine, beside a tenth of what the backlog took
CONSUMERS_OF_CONNECTION = 100

# These messages end by the queue's length, by their age, or with their lease.
EXPIRING_STEPS = """QUEUE.PUT {key} {value}; QUEUE.PUT {key} {value} DELAY 200 PRIORITY {turn}
    QUEUE.PUT {key} {value} TTL 100 DEDUP {new}; QUEUE.TAKE {key} LEASE 100; QUEUE.PEEK {key}
    QUEUE.INFO {key}; QUEUE.PUT {key}-{new} {value}; QUEUE.DELETE {key}-{new}
    QUEUE.LIST COUNT 3; QUEUE.PURGE dead"""
EXPIRING_SETUP = "MAXLEN 500 OVERFLOW drop-head ATTEMPTS 1 DEDUPWINDOW 1000 DEADLETTER dead"
# Each of these keeps about {size} messages in its queue.
WORKER_STEPS = """QUEUE.PUT {key} {value}; QUEUE.PUT {key} {value} DELAY 100; ack {key}; nack {key}
    QUEUE.PUT {key} {value} TTL 1; QUEUE.PEEK {key}; ack {key}"""
AMQP_STEPS = """publish {key} {value}; expire {key} {value}; nack {key}; ack {key}
    publish {key} {value}; reject {key}; visit {key}-{new} {value}"""


def connect(node: Node) -> pika.BlockingConnection:
    # A blocking connection sends heartbeats only while it is used.
    return pika.BlockingConnection(pika.ConnectionParameters(*node.amqp, heartbeat=1800))


class WorkerChurn(Churn):
    def __init__(self) -> None:
        super().__init__("queues with receipts", WORKER_STEPS, False)
        self.setup = ["QUEUE.CREATE {key} DEADLETTER dead"]

    def ask(self, client: Resp, verb: str, queue: str, *words: str) -> None:
        if verb not in ("ack", "nack"):
            client.call(verb, queue, *words)
            return
        for message in client.call("QUEUE.TAKE", queue) or []:
            delay = ["DELAY", "100"] if verb == "nack" else []
            client.call(f"QUEUE.{verb}", queue, fields(message)["receipt"], *delay)

    def send(self, node: Node, commands: list[str]) -> list[str]:
        try:
            with node.resp_client(60) as client:
                for command in commands:
                    self.ask(client, *command.split())
        except (Error, OSError) as error:
            return [repr(error)]
        return []


class AmqpChurn(Churn):
    """Each round has a connection of its own, which ends with an unacknowledged message."""

    def __init__(self) -> None:
        super().__init__("queues over AMQP", AMQP_STEPS, False)

    def visit(self, channel: typing.Any, queue: str, body: str) -> None:
        """The queue and its binding come and go with their consumer."""
        channel.queue_declare(queue, auto_delete=True)
        channel.queue_bind(queue, "amq.topic", f"{queue}.*")
        channel.basic_publish("amq.topic", f"{queue}.news", body, mandatory=True)
        _, _, received = next(channel.consume(queue, inactivity_timeout=60))
        equal(received, body.encode(), "the delivery")
        channel.cancel()

    def ask(self, channel: typing.Any, verb: str, queue: str, body: str = "") -> None:
        if verb == "visit":
            self.visit(channel, queue, body)
        elif body:
            properties = pika.BasicProperties(expiration="1" if verb == "expire" else None)
            channel.basic_publish("", queue, body, properties, mandatory=True)
        else:
            tag = channel.basic_get(queue)[0].delivery_tag
            if verb == "ack":
                channel.basic_ack(tag)
            else:
                channel.basic_nack(tag, requeue=verb == "nack")

    def send(self, node: Node, commands: list[str]) -> list[str]:
        steps = [command.split() for command in commands]
        queues = sorted({words[1] for words in steps if words[0] == "publish"})
        dead_letters = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
        try:
            with connect(node) as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                channel.queue_declare("", exclusive=True)
                for queue in queues:
                    channel.queue_declare(queue, durable=True, arguments=dead_letters)
                for words in steps:
                    self.ask(channel, *words)
                channel.basic_get(queues[0])
        except pika.exceptions.AMQPError as error:
            return [repr(error)]
        return []


@pytest.mark.soak("queues-ageing")
def test_queues_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on queues, at the Redis and the AMQP port, no cost grows (5 min)."""
    with new_cluster(chosen, *SMALL_CACHE, amqp=True) as cluster:
        with cluster.nodes[0].resp_client() as client:
            client.call("QUEUE.CREATE", "dead")
        expiring = Churn("queues with timers", EXPIRING_STEPS, True)
        expiring.setup = ["QUEUE.CREATE {key} " + EXPIRING_SETUP]
        churns = [expiring, WorkerChurn(), AmqpChurn()]
        age(claims, cluster, "@queues", churns, RATE, chosen.seconds or SECONDS)


def amqp_load(
    cluster: Cluster, chosen: argparse.Namespace, *words: object, seconds: float
) -> dict[str, typing.Any]:
    """One run of the generator on the queue `jobs`, at all nodes."""
    doors = ",".join("{}:{}".format(*node.amqp) for node in cluster.nodes)
    words += ("--protocol", "amqp", "--prefix", "jobs", "--warmup", 0)
    return load(cluster, chosen, *words, seconds=seconds, doors=doors)


def held(cluster: Cluster) -> int:
    """The number of messages in the queue `jobs`."""
    with cluster.nodes[0].resp_client(60) as client:
        figures = fields(client.call("QUEUE.INFO", "jobs"))
    return int(figures["ready"] + figures["unacked"])


def move(cluster: Cluster, chosen: argparse.Namespace, mode: str, count: int) -> float:
    """Fills the queue, or consumes it. Returns the messages per second."""
    words = ["--mode", mode, "--keys", count, "--connections", 16, "--pipeline", WINDOW]
    figures = amqp_load(cluster, chosen, *words, seconds=FILL_SECONDS_MAX)
    print(f"  {mode}, {count} messages: {figures['per_second']:.0f}/s", flush=True)
    expect(not figures["failed"], f"{figures['failed']} failed: {figures['first_failure']}")
    wanted = count if mode == "fill" else 0
    poll(lambda: held(cluster) == wanted, 30, f"the queue holds {wanted} messages")
    return float(figures["per_second"])


def expect_space_back(cluster: Cluster, empty: int, full: int) -> None:
    begin, most = time.monotonic(), empty + (full - empty) // 10 + LEFT_BYTES_MAX
    try:
        poll(lambda: largest_engine(cluster) <= most, 900, "nine tenths of the space are free")
    finally:
        print(
            f"  after {time.monotonic() - begin:.0f} s the engine has"
            f" {largest_engine(cluster) / 1e6:.0f} of {full / 1e6:.0f} MB left, and the directory"
            f" of a node takes {max(map(disk_mib, cluster.nodes)):.0f} MiB",
            flush=True,
        )


@pytest.mark.soak("queues-backlog", build="asterias asterias-load")
def test_queues_backlog(claims: Claims, chosen: argparse.Namespace) -> None:
    """Five million messages take little memory, drain quickly, and free their space (20 min)."""
    count, cache = 5 * chosen.size, chosen.cache_mib
    with new_cluster(chosen, "--cache", f"{cache}MiB", amqp=True) as cluster:
        pids = [node.process.pid for node in cluster.nodes]
        memory, empty = [pss_mib([pid]) for pid in pids], largest_engine(cluster)
        short = min(SHORT_BACKLOG, count // 5)
        move(cluster, chosen, "fill", short)
        usual = move(cluster, chosen, "consume", short)
        with claims.claim(f"{count} messages take at most {BACKLOG_MIB_MAX} MiB beyond the cache"):
            move(cluster, chosen, "fill", count)
            grown = max(pss_mib([pid]) - before for pid, before in zip(pids, memory))
            print(f"  a node has grown by {grown:.0f} MiB, with a cache of {cache} MiB", flush=True)
            expect(grown <= cache + BACKLOG_MIB_MAX, f"{grown - cache:.0f} MiB beyond the cache")
        full = largest_engine(cluster)
        with claims.claim("the backlog drains at no less than half the usual rate"):
            rate = move(cluster, chosen, "consume", count)
            expect(rate >= usual / 2, f"it drains at {rate / usual:.2f} times that rate")
        with claims.claim("a drained backlog gives its space back"):
            expect_space_back(cluster, empty, full)
        with claims.claim("a purged backlog gives its space back"):
            move(cluster, chosen, "fill", count)
            full, begin = largest_engine(cluster), time.monotonic()
            with cluster.nodes[0].resp_client(60) as client:
                equal(client.call("QUEUE.PURGE", "jobs"), count, "QUEUE.PURGE")
            print(f"  QUEUE.PURGE took {1e3 * (time.monotonic() - begin):.0f} ms", flush=True)
            expect_space_back(cluster, empty, full)
        with claims.claim(f"a node has stayed within {cache + BESIDE_CACHE_MIB} MiB"):
            expect_within(cluster, cache + BESIDE_CACHE_MIB)


@pytest.mark.soak("queues-idle")
def test_queues_idle(claims: Claims, chosen: argparse.Namespace) -> None:
    """10,000 idle queues with consumers cost little (2 min)."""
    count, seconds = chosen.size // 100, chosen.seconds or 30
    received: list[bytes] = []

    def consume_from(first: int) -> pika.BlockingConnection:
        connection = connect(cluster.nodes[first // CONSUMERS_OF_CONNECTION % len(cluster.nodes)])
        channel = connection.channel()
        for number in range(first, min(first + CONSUMERS_OF_CONNECTION, count)):
            channel.queue_declare(f"idle{number}", durable=True)
            channel.basic_consume(f"idle{number}", lambda *parts: received.append(parts[-1]))
        return connection

    def has_arrived() -> bool:
        connections[-1].process_data_events(0)
        return received == [b"wake"]

    with new_cluster(chosen, amqp=True) as cluster, contextlib.ExitStack() as stack:
        pids = [node.process.pid for node in cluster.nodes]
        alone, memory = percent_of_core(pids, seconds), pss_mib(pids)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            opened = pool.map(consume_from, range(0, count, CONSUMERS_OF_CONNECTION))
            connections = [stack.enter_context(connection) for connection in opened]
        with claims.claim(f"{count} idle queues with consumers cost under 2 % of a core"):
            together = percent_of_core(pids, seconds)
            print(f"  three nodes: {alone:.2f} % of a core; with the queues: {together:.2f} %")
            print(f"  together they have grown by {pss_mib(pids) - memory:.0f} MiB")
            expect(together - alone < 2, f"they cost {together - alone:.2f} %")
        with claims.claim("the last consumer still gets a message"):
            with cluster.nodes[0].resp_client() as client:
                client.call("QUEUE.PUT", f"idle{count - 1}", "wake")
            poll(has_arrived, 30, "the message")


@pytest.mark.soak("queues-flood", build="asterias asterias-load")
@pytest.mark.parametrize("window", [1, WINDOW], ids=["single", "pipelined"])
def test_queues_flood(claims: Claims, chosen: argparse.Namespace, window: int) -> None:
    """64 publishers hardly delay another keyspace, and cause no election (3 min)."""
    seconds = chosen.seconds or 60

    def purge(stop: threading.Event) -> None:
        while not stop.wait(5):
            if fields(surely(cluster.nodes[0], "QUEUE.INFO", "jobs"))["ready"] > FLOOD_BACKLOG_MAX:
                surely(cluster.nodes[0], "QUEUE.PURGE", "jobs")

    with new_cluster(chosen, "--balance", "off", amqp=True) as cluster:
        move(cluster, chosen, "fill", 1)
        bystander = Bystander(claims, cluster, chosen, seconds)
        clients = {
            "confirmed": ("--mode", "publish", "--connections", 64, "--pipeline", window),
            "consumed": ("--mode", "consume", "--connections", 16, "--pipeline", WINDOW),
        }
        about = f"64 publishers with {window} unconfirmed messages each"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            flood = {
                what: pool.submit(amqp_load, cluster, chosen, *words, seconds=seconds + 1)
                for what, words in clients.items()
            }
            with claims.claim("the backlog is kept short"), beside(purge):
                bystander.claim_little_delay(about)
        for what, running in flood.items():
            with claims.claim(f"{about}: messages are {what} without a failure"):
                figures = running.result()
                print(f"  {what}: {figures['per_second']:.0f}/s", flush=True)
                expect(figures["acknowledged"], f"none was {what}")
                expect(not figures["failed"], figures["first_failure"])
        bystander.claim_no_election()


def quiet_latency_ms(
    cluster: Cluster | Rabbit, doors: str, chosen: argparse.Namespace, publishers: int
) -> float:
    """The median time from a publish to its delivery, beside a flood of another queue."""
    seconds = chosen.seconds or 15

    def run(queue: str, mode: str, clients: int, window: int, span: float) -> dict[str, typing.Any]:
        words = ["--protocol", "amqp", "--prefix", queue, "--mode", mode, "--timeout", 30]
        words += ["--connections", clients, "--pipeline", window]
        figures = load(cluster, chosen, *words, seconds=span, doors=doors)
        expect(not figures["failed"], figures["first_failure"])
        return figures

    with concurrent.futures.ThreadPoolExecutor() as pool:
        flood = [
            pool.submit(run, "jobs", mode, count, WINDOW, seconds + 1)
            for mode, count in (("publish", publishers), ("consume", publishers // 4))
            if count
        ]
        quiet = run("quiet", "deliver", 1, 1, seconds)
    rate = flood[0].result()["per_second"] if flood else 0
    half, late = [float(quiet[name]) / 1e3 for name in ("p50_us", "p99_us")]
    print(f"  {publishers} publishers, {rate:.0f}/s: median {half:.1f} ms, 99 % {late:.1f} ms")
    return half


@pytest.mark.soak("queues-fairness", build="asterias asterias-load")
def test_queues_fairness(claims: Claims, chosen: argparse.Namespace) -> None:
    """A quiet queue beside a flooded one of its group, here and in RabbitMQ (4 min)."""

    def latencies(cluster: Cluster | Rabbit, addresses: list[tuple[str, int]]) -> list[float]:
        doors = ",".join(f"{host}:{port}" for host, port in addresses)
        return [quiet_latency_ms(cluster, doors, chosen, count) for count in (0, 32, 256)]

    print("Asterias, with one group of queues", flush=True)
    with new_cluster(chosen, "--balance", "off", amqp=True) as cluster:
        surely(cluster.nodes[0], "VHOST.CREATE", "first")
        _, few, many = latencies(cluster, [node.amqp for node in cluster.nodes])
    print("RabbitMQ, with quorum queues", flush=True)
    with Rabbit(3) as rabbit:
        latencies(rabbit, rabbit.addresses())
    with claims.claim("eight times the publishers at most triple the delay of a quiet queue"):
        expect(many <= 3 * few, f"the median rises from {few:.1f} to {many:.1f} ms")


def busiest_micros_per_message(chosen: argparse.Namespace, nodes: int, queues: int) -> float:
    """Each queue has a publisher and a consumer, and their connections go to all nodes in turn."""
    shape = ("--queues", queues, "--connections", queues, "--pipeline", WINDOW, "--timeout", 10)

    def run(cluster: Cluster, seconds: float) -> int:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = [
                pool.submit(amqp_load, cluster, chosen, "--mode", mode, *shape, seconds=seconds)
                for mode in ("publish", "consume")
            ]
        both = [one.result() for one in running]
        for figures in both:
            expect(not figures["failed"], figures["first_failure"])
        return int(sum(figures["acknowledged"] for figures in both)) // 2

    with new_cluster(chosen, amqp=True) as cluster:
        first = cluster.nodes[0]
        operate(first, "config", "set", "balance-after", "1s")
        for _ in range(nodes - 3):
            cluster.add_node("--shards", "1", *chosen.serve.split(), doors=["amqp"])
        for number in range(queues):
            surely(first, "QUEUE.PUT", f"jobs-{number}", "first")
        poll(lambda: listed(first)["settled"], 300, "the end of all moves")
        run(cluster, 5)
        print(f"  terms and leaders: {cluster.groups()}")
        before = [processor_seconds(node) for node in cluster.nodes]
        messages = run(cluster, chosen.seconds or 20)
        used = [processor_seconds(node) - start for node, start in zip(cluster.nodes, before)]
    micros = [1e6 * seconds / messages for seconds in sorted(used)]
    shown = " ".join(f"{one:.1f}" for one in micros)
    print(f"  {nodes} nodes, {messages} messages; microseconds for each: {shown}", flush=True)
    return micros[-1]


@pytest.mark.soak("queues-scale", build="asterias asterias-load")
def test_queues_scale(chosen: argparse.Namespace, queues: int = 64, gain: float = 1.8) -> None:
    """With 64 busy queues, nine nodes cost their busiest node less for a message than three."""
    small, large = (busiest_micros_per_message(chosen, nodes, queues) for nodes in (3, 9))
    expect(small / large >= gain, f"the processor time falls by only {small / large:.2f}")
