"""Writers of large random data, and what their bytes cost. The rows and the long checks share them.

The writers send bytes that were drawn once, so they leave the processor to the nodes.
"""
import contextlib
import functools
import os
import random
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future

from _background import beside
from _kafka import batch, framed, produce_request
from _resp import Resp
from _usage import MIB, written_bytes
from confluent_kafka.admin import AdminClient
from processes import cpu_seconds

Address = tuple[str, int]

PATIENCE = 120
RECORD_BYTES, BATCH_RECORDS = 16 * 1024, 16
PRODUCERS = 16
BATCHES_IN_FLIGHT = 4  # of each producer
UPLOADERS = 4
FILE_BYTES_MAX = 8 * MIB
DELETED_SHARE = 0.2  # of the changes of files
WRITES_AIM = 2.3  # how often a node may write a byte


class Meter:
    """Counts what these processes use from now on."""

    def __init__(self, pids: list[int]) -> None:
        self.pids = pids
        self.cpu_before: float = cpu_seconds(pids)
        self.written_before = sum(map(written_bytes, pids))

    def written_mib(self) -> float:
        return (sum(map(written_bytes, self.pids)) - self.written_before) / MIB

    def cpu_ms(self) -> float:
        return 1000 * float(cpu_seconds(self.pids) - self.cpu_before)

    def await_quiet(self) -> None:
        """Waits for the flushes and compactions that a load has left, which belong to its cost."""
        for _ in range(5 * PATIENCE):
            before = self.written_mib()
            time.sleep(1)
            if self.written_mib() - before < 1:
                return
        raise TimeoutError("the nodes do not stop writing")

    def costs(self, mib: float, nodes: int) -> dict[str, float]:
        """The mean of the nodes: processor time for each MiB, and writes of each byte."""
        return {"cpu_ms": self.cpu_ms() / nodes / mib, "writes": self.written_mib() / nodes / mib}


class Writers:
    """Clients that write as fast as they are answered."""

    def __init__(self) -> None:
        self.clients: list[Callable[[threading.Event], None]] = []
        self.stored: list[int] = []  # the bytes of each acknowledged write
        self.futures: list[Future[None]] = []

    def mib(self) -> float:
        return sum(self.stored) / MIB

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """The end of the block waits for the last answers, and raises the error of a client."""
        with beside(*self.clients) as self.futures:
            yield

    def await_mib(self, mib: float) -> None:
        """Requires: the clients run. Returns when they have stored this much in total."""
        stored, progress = self.mib(), time.monotonic()
        while stored < mib:
            for future in self.futures:
                if future.done():
                    future.result()
            time.sleep(0.05)
            before, stored = stored, self.mib()
            if stored > before:
                progress = time.monotonic()
            elif time.monotonic() > progress + PATIENCE:
                raise TimeoutError(f"no write was acknowledged for {PATIENCE} s")

    def write(self, mib: float) -> float:
        """Stores at least this much more, and returns the MiB per second."""
        before, begin = self.mib(), time.monotonic()
        with self.running():
            self.await_mib(before + mib)
        return (self.mib() - before) / (time.monotonic() - begin)


@functools.cache
def random_batch() -> bytes:
    return bytes(batch(*(os.urandom(RECORD_BYTES) for _ in range(BATCH_RECORDS))))


def leaders_of(port: Address, topic: str) -> list[Address]:
    """The Kafka port of the leader of each partition. Waits until all partitions have a leader."""
    admin = AdminClient({"bootstrap.servers": "{}:{}".format(*port)})
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        known = admin.list_topics(topic, PATIENCE)
        partitions = known.topics[topic].partitions
        brokers = [known.brokers.get(partitions[index].leader) for index in sorted(partitions)]
        if brokers and all(brokers):
            return [(broker.host, broker.port) for broker in brokers]
        time.sleep(0.05)
    raise TimeoutError(f"a partition of {topic} has no leader")


class Producers(Writers):
    """They append `random_batch()` to all partitions of a topic in turn, at their leaders."""

    def __init__(self, port: Address, topic: str) -> None:
        super().__init__()
        self.topic, self.batch = topic, random_batch()
        self.errors: list[int] = []  # Kafka's code for each refused batch
        leaders = leaders_of(port, topic)
        for leader in set(leaders):
            heads = [self.head(index) for index, one in enumerate(leaders) if one == leader]
            count = max(1, round(PRODUCERS * len(heads) / len(leaders)))
            for number in range(count):
                own = heads[number % len(heads) :: count]
                self.clients.append(functools.partial(self.produce, leader, own))

    def head(self, partition: int) -> bytes:
        """The bytes of a request that precede its batch."""
        request = produce_request(self.topic, self.batch, partition)
        frame = framed(request.API_KEY, request.API_VERSION, request.encode())
        return bytes(frame[: -len(self.batch)])

    def produce(self, leader: Address, heads: list[bytes], stop: threading.Event) -> None:
        # A response has its ID, and a list of one topic with a list of one partition.
        error_at = 4 + 4 + 2 + len(self.topic) + 4 + 4
        sent = answered = 0
        with socket.create_connection(leader, PATIENCE) as link, link.makefile("rb") as responses:
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while answered < sent or not stop.is_set():
                if sent - answered < BATCHES_IN_FLIGHT and not stop.is_set():
                    link.sendall(heads[sent % len(heads)], socket.MSG_MORE)
                    link.sendall(self.batch)
                    sent += 1
                    continue
                response = responses.read(int.from_bytes(responses.read(4), "big"))
                if not response:
                    raise ConnectionError(f"the port {leader[1]} has closed the connection")
                answered += 1
                if error := struct.unpack_from(">h", response, error_at)[0]:
                    self.errors.append(error)
                else:
                    self.stored.append(RECORD_BYTES * BATCH_RECORDS)


class Uploaders(Writers):
    """They fill a bucket with about `live_mib` in files of random sizes. Then they overwrite and
    delete these files at random."""

    def __init__(self, ports: list[Address], bucket: str, live_mib: float) -> None:
        super().__init__()
        self.content = os.urandom(FILE_BYTES_MAX)
        mean_bytes = (1 - DELETED_SHARE) * FILE_BYTES_MAX / 2
        count = max(UPLOADERS, round(live_mib * MIB / mean_bytes))
        paths = [f"{bucket}/{number}" for number in range(count)]
        self.sizes: dict[str, int | None] = dict.fromkeys(paths)  # None before the first change
        for number in range(UPLOADERS):
            port, own = ports[number % len(ports)], paths[number::UPLOADERS]
            self.clients.append(functools.partial(self.change, port, own))

    def live_mib(self) -> float:
        return sum(size or 0 for size in self.sizes.values()) / MIB

    def change(self, port: Address, paths: list[str], stop: threading.Event) -> None:
        untouched = [path for path in paths if self.sizes[path] is None]
        with Resp(port, PATIENCE) as client:
            while not stop.is_set():
                path = untouched.pop() if untouched else random.choice(paths)
                if random.random() < DELETED_SHARE:
                    client.call("FILE.DELETE", path)
                    self.sizes[path] = 0
                else:
                    size = random.randint(1, FILE_BYTES_MAX)
                    client.call("FILE.PUT", path, self.content[:size])
                    self.sizes[path] = size
                    self.stored.append(size)
