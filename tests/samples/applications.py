"""All samples together, and the clusters in which they run."""
import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from _cli import asterias, finished
from _cluster import Cluster, Node

from samples.coordination import Etcd, Locks, Znodes
from samples.devices import Devices
from samples.files import Files
from samples.keys import Keys, MergedKeys
from samples.queues import Amqp, Queues
from samples.sample import Sample, patiently
from samples.secured import Secured, SecuredStandby
from samples.services import Catalogue, Names, Routes
from samples.sql import Postgres
from samples.topics import Groups, Topics
from samples.work import Flows, Programs

SAMPLES: list[type[Sample]] = [Keys, MergedKeys, Locks, Etcd, Names, Routes, Queues, Amqp, Devices]
SAMPLES += [Topics, Groups, Files, Flows, Programs, Catalogue, Znodes]
DOORS = ("etcd", "dns", "amqp", "mqtt", "kafka", "proxy", "s3", "consul", "zookeeper")


class Applications:
    """All samples at one node. Each step runs in all of them at once."""

    def __init__(self, cluster: Cluster, node: Node) -> None:
        self.samples = [kind(cluster, node) for kind in SAMPLES + [Postgres] * bool(node.sql)]
        self.threads = concurrent.futures.ThreadPoolExecutor(len(self.samples))

    def close(self) -> None:
        self.each(lambda sample: sample.closing.close())
        self.threads.shutdown()

    @contextlib.contextmanager
    def meanwhile(self, step: Callable[[Sample], Any]) -> Iterator[list[Any]]:
        """Yields the futures. At its end it waits for them, and names each failed sample."""
        futures = [self.threads.submit(step, sample) for sample in self.samples]
        yield futures
        errors = {type(s).__name__: f.exception() for s, f in zip(self.samples, futures)}
        if failed := {name: error for name, error in errors.items() if error}:
            raise BaseExceptionGroup(f"failed: {', '.join(failed)}", list(failed.values()))

    def each(self, step: Callable[[Sample], Any]) -> list[Any]:
        with self.meanwhile(step) as futures:
            pass
        return [future.result() for future in futures]

    def write(self, item: str) -> None:
        self.each(lambda sample: patiently(lambda: sample.write(item)))

    def numbers(self) -> dict[str, int]:
        drawn = self.each(lambda sample: patiently(sample.numbers))
        return {name: number for some in drawn for name, number in some.items()}

    def hold(self, seconds: int) -> None:
        """Those that have their work renew it until all have theirs."""
        holding = set(self.samples)
        all_hold = threading.Event()

        def hold(sample: Sample) -> None:
            try:
                sample.hold(seconds)
            finally:
                holding.remove(sample)
                if not holding:
                    all_hold.set()
            while not all_hold.wait(0.5):
                sample.renew()

        self.each(hold)

    def finish(self) -> None:
        self.each(lambda sample: (sample.renew(), sample.finish()))


def expect_items(sample: Sample, *items: str) -> None:
    assert patiently(sample.read) == set(items)


def expect_all_well(node: Node) -> None:
    def is_well() -> None:
        if (done := finished(node, "why")).returncode:
            raise RuntimeError(done.stdout.decode())

    patiently(is_well)


def expect_going_on(apps: Applications, numbers: dict[str, int], *items: str) -> None:
    """`items` are those that the durable samples have to have."""
    apps.each(lambda sample: expect_items(sample, *items * sample.is_durable))
    assert [name for name, number in apps.numbers().items() if number <= numbers[name]] == []
    apps.write("after")
    apps.each(lambda sample: expect_items(sample, *items * sample.is_durable, "after"))


def new_cluster(
    nodes: int, with_sql: bool, jobs_lease: int = 15, kind: Any = Cluster, **more: Any
) -> Any:
    options = ["--jobs", "--jobs-nice", "0", "--jobs-memory", "4GiB"]
    options += ["--jobs-lease", f"{15 if with_sql else jobs_lease}s"]
    return kind(nodes=nodes, options=options, sql=with_sql, **dict.fromkeys(DOORS, True), **more)


def doors_of(node: Node) -> list[str]:
    return [door for door in (*DOORS, "sql") if getattr(node, door)]


def standby_of(primary: Secured) -> Secured:
    node = primary.nodes[0]
    options = node.options[2:]  # without the number of shards
    return SecuredStandby(primary, options=options, **dict.fromkeys(doors_of(node), True))


@contextlib.contextmanager
def serving(cluster: Cluster) -> Iterator[Applications]:
    """The samples at the last node of the cluster, each of which has the item "before"."""
    with cluster, contextlib.closing(Applications(cluster, cluster.nodes[-1])) as apps:
        apps.each(lambda sample: patiently(sample.prepare))
        apps.write("before")
        yield apps
        expect_all_well(cluster.nodes[-1])
        cluster.expect_alive()


def back_up(cluster: Cluster, store: Path, is_scheduled: bool) -> list[object]:
    """Returns the arguments of a restore to the present."""
    node, key = cluster.nodes[-1], list[object]()
    if isinstance(cluster, Secured):
        key = ["--passphrase-file", cluster.secrets.passphrase]
    if not is_scheduled:
        asterias(node, "backup", store, *key)
        return [store, *key]
    asterias(node, "backup", "schedule", store, *key or ["--unencrypted"])
    asterias(node, "backup", "now")
    asterias(node, "backup", "schedule", "--off")
    return [store, *key, "--to", "latest"]
