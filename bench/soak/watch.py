"""What other clients of a cluster see while a load runs: one sets a key every 50 ms, one asks every
2 s how many keys there are. Both note how long each answer took."""
import collections.abc
import re
import threading
import time
import typing

from _resp import Error, Resp
from _tap import expect
from _usage import allocated_bytes

if typing.TYPE_CHECKING:
    from _cluster import Cluster, Node

SET_EVERY, COUNT_EVERY = 0.05, 2.0
ANSWER_TIMEOUT = 60.0  # what a client waits for at most before it counts as a failure


class Client:
    """Asks one node, and connects again after a failure."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self.resp: Resp | None = None

    def call(self, *words: object) -> tuple[float, typing.Any]:
        """(seconds, the reply or the exception)"""
        begin = time.monotonic()
        try:
            if self.resp is None:
                self.resp = Resp(self.address, ANSWER_TIMEOUT)
            answer = self.resp.call(*words)
        except Error as error:
            answer = error
        except OSError as error:
            answer, self.resp = error, None
        return time.monotonic() - begin, answer


class Answers:
    """How long a kind of question took, and what failed."""

    def __init__(self) -> None:
        self.seconds: list[float] = []
        self.failures: list[str] = []

    def add(self, seconds: float, answer: object) -> None:
        self.seconds.append(seconds)
        if isinstance(answer, Exception):
            self.failures.append(f"{type(answer).__name__}: {answer}")

    def expect(self, what: str, most_ms: float) -> None:
        """Prints the figures; fails if one answer took longer or was an error."""
        ordered = sorted(self.seconds)
        expect(ordered, f"{what}: nothing was asked")
        half, late = ordered[len(ordered) // 2], ordered[int(len(ordered) * 0.99)]
        half, late, worst = [1e3 * seconds for seconds in (half, late, ordered[-1])]
        figures = f"median {half:.1f} ms, 99 % {late:.1f} ms, worst {worst:.0f} ms"
        print(f"  {what}: {len(ordered)} times, {figures}, {len(self.failures)} failed", flush=True)
        slow = sum(seconds * 1e3 > most_ms for seconds in ordered)
        expect(not self.failures, f"{len(self.failures)} failed: {(self.failures or [''])[0]}")
        expect(not slow, f"{slow} of {len(ordered)} took longer than {most_ms} ms; {figures}")


def keyspace_keys(info: bytes, database: int = 0) -> int:
    """The number of keys that INFO keyspace tells, or 0 if it has no line for the database."""
    found = re.search(rb"^db%d:keys=(\d+)" % database, info, re.M)
    return int(found.group(1)) if found else 0


def engine_bytes(node: "Node") -> int:
    """What the files of the node's engine take on the disk."""
    return allocated_bytes(f"{node.data}/engine")


class Watch:
    """Watches a cluster for as long as its block lasts; the claims come afterwards."""

    def __init__(self, cluster: "Cluster") -> None:
        self.nodes = cluster.nodes
        self.sets, self.counts, self.infos = Answers(), Answers(), Answers()
        self.sizes: list[tuple[float, int, int]] = []  # (seconds, DBSIZE, what INFO keyspace told)
        self.engines: list[tuple[float, int]] = []  # (seconds, bytes of the largest one)
        self.begin = time.monotonic()
        self.ended = threading.Event()
        self.threads = [
            threading.Thread(target=self.every, args=(SET_EVERY, self.set_one), daemon=True),
            threading.Thread(target=self.every, args=(COUNT_EVERY, self.count), daemon=True),
            threading.Thread(target=self.every, args=(COUNT_EVERY, self.weigh), daemon=True),
        ]
        self.setter, self.counter = Client(self.nodes[0].resp), Client(self.nodes[-1].resp)

    def __enter__(self) -> "Watch":
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        for thread in self.threads:
            thread.join()

    def every(self, seconds: float, step: collections.abc.Callable[[], None]) -> None:
        due = time.monotonic()
        while not self.ended.wait(max(0.0, due - time.monotonic())):
            step()
            due = max(due + seconds, time.monotonic())

    def set_one(self) -> None:
        self.sets.add(*self.setter.call("SET", "watched", "x"))

    def count(self) -> None:
        seconds, size = self.counter.call("DBSIZE")
        self.counts.add(seconds, size)
        seconds, info = self.counter.call("INFO", "keyspace")
        self.infos.add(seconds, info)
        if isinstance(size, int) and isinstance(info, bytes):
            self.sizes.append((self.seconds(), size, keyspace_keys(info)))

    def weigh(self) -> None:
        self.engines.append((self.seconds(), max(engine_bytes(node) for node in self.nodes)))

    def seconds(self) -> float:
        return time.monotonic() - self.begin

    def expect_quick(self) -> None:
        self.sets.expect("SET of another client", 200)

    def expect_counted(self) -> None:
        self.counts.expect("DBSIZE", 100)
        self.infos.expect("INFO keyspace", 100)
        for _, size, told in self.sizes:
            expect(abs(size - told) <= 0.05 * size + 5_000, f"DBSIZE {size}, INFO keyspace {told}")

    def expect_small(self, living: collections.abc.Callable[[float], float]) -> None:
        """The engine's files take at most three times what lives, and 200 MB; living(seconds) is
        what lives so long after the start, in bytes."""
        over, engine, lives, now = max(
            (engine - 3 * living(now), engine, living(now), now) for now, engine in self.engines
        )
        text = f"after {now:.0f} s {engine / 1e6:.0f} MB for {lives / 1e6:.0f} MB that live"
        print(f"  engine of a node, at its worst: {text}", flush=True)
        expect(over <= 200e6, text)
