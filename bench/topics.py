"""The Kafka ports of three nodes: `topics` beside NATS JetStream, and `records` beside the disk."""
import contextlib
import functools
import json
import os
import socket
import subprocess
import sys
import uuid
from collections.abc import Iterator
from typing import Any

from bulk import WRITES_AIM, Meter, Producers, leaders_of
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore
from measuring import Bench
from processes import free_port_base
from sizes import Figures
from systems import Asterias, System

PARTITIONS = 8
CLIENTS = 16
WINDOW = 100  # of unacknowledged records
BATCH = 25
CPU_MS_AIM = 6  # for a MiB of large records on a node
PATIENCE = 60


class KafkaPort(System):
    """The Kafka ports of a cluster of Asterias, which is started and stopped on its own."""

    protocol = "kafka"

    def __init__(self, directory: str, cluster: Asterias) -> None:
        super().__init__(directory)
        self.base = free_port_base(cluster.nodes)
        cluster.command += f" --kafka-port {self.base}"
        self.name, self.processes = "asterias, Kafka port", cluster.processes

    @contextlib.contextmanager
    def new_log(self, name: str, partitions: int = PARTITIONS) -> Iterator[None]:
        """Meanwhile `ports` has the leader of each partition."""
        admin = AdminClient({"bootstrap.servers": f"127.0.0.1:{self.base}"})
        admin.create_topics([NewTopic(name, partitions, 3)])[name].result(PATIENCE)
        self.ports = [port for _, port in leaders_of(("127.0.0.1", self.base), name)]
        yield
        admin.delete_topics([name])[name].result(PATIENCE)


class JetStream(System):
    """Three nodes with the default settings, which acknowledge without a sync."""

    name, protocol = "nats 3", "nats"

    def __init__(self, directory: str) -> None:
        super().__init__(directory)
        self.base = free_port_base(6)

    def launch(self) -> None:
        routes = [f"nats://127.0.0.1:{self.base + 3 + i}" for i in range(3)]
        for i in range(3):
            command = ["/usr/sbin/nats-server", "-a", "127.0.0.1", "-p", str(self.base + i)]
            command += ["-n", str(i), "-js", "-sd", os.path.join(self.directory, f"n{i}")]
            command += ["--cluster_name", "bench", "--cluster", routes[i]]
            self.processes.start(f"nats{i}", [*command, "--routes", ",".join(routes)])

    def call(self, subject: str, body: str = "") -> dict[str, Any]:
        """One request to the API of JetStream. Raises OSError if it is refused or unanswered."""
        inbox = uuid.uuid4().hex
        request = f'CONNECT {{"verbose":false}}\r\nSUB {inbox} 1\r\n'
        request += f"PUB $JS.API.{subject} {inbox} {len(body)}\r\n{body}\r\n"
        with socket.create_connection(("127.0.0.1", self.base), 10) as link:
            link.sendall(request.encode())
            answers = (json.loads(line) for line in link.makefile() if line.startswith("{"))
            answer: dict[str, Any] = next(answers, {"error": "the connection was closed"})
        if "error" in answer:
            raise OSError(f"{self.name}, {subject}: {answer['error']}")
        return answer

    def create(self, stream: str) -> int:
        """Returns the port of the stream's leader."""
        wanted = {"name": stream, "subjects": [stream], "num_replicas": 3, "storage": "file"}
        self.call(f"STREAM.CREATE.{stream}", json.dumps(wanted))
        return self.base + int(self.call(f"STREAM.INFO.{stream}")["cluster"]["leader"])

    def ready(self) -> bool:
        return bool(self.create("ready"))

    @contextlib.contextmanager
    def new_log(self, name: str) -> Iterator[None]:
        """A stream stands for each partition. Meanwhile `ports` has their leaders."""
        streams = [f"{name}-{i}" for i in range(PARTITIONS)]
        self.ports = [self.create(stream) for stream in streams]
        yield
        for stream in streams:
            self.call(f"STREAM.DELETE.{stream}")


def producing(bench: Bench, system: KafkaPort | JetStream, size: int, batch: int) -> Figures:
    name = uuid.uuid4().hex[:8]
    more = ["--prefix", name, "--value-bytes", str(size), "--batch", str(batch)]
    with system.new_log(name):
        figures: Figures = bench.load(
            system, "set", CLIENTS, bench.long_seconds(), pipeline=WINDOW, more=more
        )
    return figures


def producing_large_records(bench: Bench, partitions: int) -> Figures:
    """A new cluster takes `--mib`, and is deleted with its data."""
    cluster = bench.asterias(3)
    port = bench.make(KafkaPort, cluster)
    with bench.running(cluster), port.new_log("large", partitions):
        producers = Producers(("127.0.0.1", port.base), "large")
        os.sync()
        meter = Meter(cluster.pids())
        rate = producers.write(bench.options.mib)
        if errors := producers.errors:
            print(f"note: {len(errors)} batches failed, first with {errors[0]}", file=sys.stderr)
        meter.await_quiet()
        figures = {"mib_per_second": rate} | meter.costs(producers.mib(), cluster.nodes)
    bench.raw.append(dict(figures, system=cluster.name, mode="records", partitions=partitions))
    return figures


def synced_by_fio(bench: Bench) -> Figures:
    """Three writers append and sync 1 MiB at a time. The figure is that of one of them, because
    each stands for a copy of the same records."""
    command = ["fio", "--name=copy", f"--directory={bench.directory}", "--numjobs=3", "--bs=1M"]
    command += ["--rw=write", "--fdatasync=1", "--fallocate=none", "--unlink=1"]
    command += [f"--size={bench.options.mib}M", "--output-format=json"]
    os.sync()
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=True)
    jobs = json.loads(done.stdout)["jobs"]
    return {"mib_per_second": sum(job["write"]["bw_bytes"] for job in jobs) / 3 / 2**20}


def topics(bench: Bench) -> None:
    cluster, nats = bench.asterias(3), bench.make(JetStream)
    ours = bench.make(KafkaPort, cluster)
    with bench.running(nats, cluster):
        for size, batch in ((256, BATCH), (1024, BATCH), (256, 1)):
            a, b = bench.alternate(
                lambda: producing(bench, ours, size, batch),
                lambda: producing(bench, nats, size, 1),
            )
            what = f"acknowledged records/s of {size} bytes, ours in batches of {batch}"
            bench.table.compare(what, a, b, "per_second")
            bench.table.compare("  CPU us each", a, b, "cpu_us", "{:.1f}")


def records(bench: Bench) -> None:
    counts = bench.options.partitions
    loads = [functools.partial(producing_large_records, bench, count) for count in counts]
    *ours, fio = bench.alternate(*loads, lambda: synced_by_fio(bench))
    for count, figures in zip(counts, ours):
        what = f"MiB/s of records of 16 KiB in {count:,} partitions, beside each of 3 fio writers"
        bench.table.compare(what, figures, fio, "mib_per_second")
        what = f"  CPU ms for each MiB on a node (aim {CPU_MS_AIM})"
        bench.table.row(what, figures["cpu_ms"], unit="{:.1f}")
        what = f"  writes of each byte on a node (aim {WRITES_AIM})"
        bench.table.row(what, figures["writes"], unit="{:.2f}")
