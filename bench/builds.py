"""The rows `builds`: the rates of the main ports, beside those of the program `--other`."""
import contextlib
import functools
import shlex
from collections.abc import Callable, Iterator

import objects
import proxy
import queues
import topics
from measuring import Bench
from processes import free_port_base
from sizes import Figures
from systems import Asterias
from web_servers import BODY_BYTES, Nginx

KEYS = 10_000
Loads = dict[str, Callable[[], Figures]]


@contextlib.contextmanager
def of_keys(bench: Bench, cluster: Asterias) -> Iterator[Loads]:
    with bench.running(cluster):
        bench.churn(cluster)
        bench.load(cluster, "fill", 64, seconds=60, keys=KEYS)
        yield {
            "GET/s, 64 clients": lambda: bench.load(cluster, "get", 64, keys=KEYS),
            "SET/s, 64 clients": lambda: bench.load(cluster, "set", 64),
            "SET/s in pipelines of 16": lambda: bench.load(cluster, "set", 64, pipeline=16),
        }


@contextlib.contextmanager
def of_messages(bench: Bench, cluster: Asterias) -> Iterator[Loads]:
    amqp, kafka = bench.make(queues.AmqpPort, cluster), bench.make(topics.KafkaPort, cluster)
    with bench.running(cluster):
        yield {
            "confirmed messages/s": lambda: queues.publishing(bench, amqp, queues.WINDOW),
            "consumed messages/s": lambda: queues.consuming(bench, amqp, queues.CLIENTS),
            "produced records/s": lambda: topics.producing(bench, kafka, 256, topics.BATCH),
        }


@contextlib.contextmanager
def of_proxy(bench: Bench, cluster: Asterias) -> Iterator[Loads]:
    backend, port = bench.make(Nginx), free_port_base(cluster.nodes)
    cluster.command += f" --proxy-port {port}"
    with bench.running(backend, cluster):
        proxy.add_route(cluster, port, backend.ports[0])
        load = functools.partial(proxy.load, bench, cluster, port)
        yield {
            f"proxied GET/s of {size:,} bytes": functools.partial(load, path)
            for path, size in BODY_BYTES.items()
        }


def builds(bench: Bench) -> None:
    programs = (bench.options.program, bench.options.other)

    def cluster_of(program: str) -> Asterias:
        cluster: Asterias = bench.asterias(3)
        cluster.command = cluster.command.replace(shlex.quote(programs[0]), shlex.quote(program), 1)
        return cluster

    def files(program: str) -> Figures:
        cluster, port = cluster_of(program), free_port_base(3)
        cluster.command += f" --s3-port {port}"
        return objects.transfer(bench, cluster, port)

    for subject in (of_keys, of_messages, of_proxy):
        first, second = (subject(bench, cluster_of(program)) for program in programs)
        with first as ours, second as theirs:
            for what in ours:
                a, b = bench.alternate(ours[what], theirs[what])
                bench.table.compare(what, a, b, "per_second")
                bench.table.compare("  CPU us each", a, b, "cpu_us", "{:.1f}")
    a, b = bench.alternate(*(functools.partial(files, program) for program in programs))
    for name in ("written", "read"):
        bench.table.compare(f"MiB/s {name} over S3", a, b, name)
    for method in ("PUT", "GET"):
        bench.table.compare(f"{method}/s of small objects", a, b, method)
