"""The rows `coordination`: the etcd port and the locks of three nodes, beside three of etcd."""
import os
import uuid

from measuring import Bench
from processes import free_port_base, wait_until
from sizes import Figures
from systems import Asterias, Etcd, System

CLIENTS = 64
READ_KEYS = 10_000


class EtcdPort(Etcd):
    """The etcd ports of a cluster of Asterias, which is started and stopped on its own."""

    def __init__(self, directory: str, cluster: Asterias) -> None:
        super().__init__(directory)
        base = free_port_base(cluster.nodes)
        cluster.command += f" --etcd-port {base}"
        self.ports = [base + i for i in range(cluster.nodes)]
        self.name, self.processes = "asterias, etcd port", cluster.processes


def watch_delay(bench: Bench, system: System, at_leader: bool) -> Figures:
    leader = system.leader()
    if leader is None:
        raise RuntimeError(f"{system.name}: not exactly one node says that it leads")
    system.ports.insert(0 if at_leader else 1, system.ports.pop(leader))
    figures: Figures = bench.load(system, "watch", 1, nodes=1, keys=1)
    return figures


def lock_rate(bench: Bench, system: System, clients: int, names: int) -> Figures:
    # A run may end while it holds a lock, so each run has names of its own.
    prefix = ["--prefix", uuid.uuid4().hex[:8]]
    figures: Figures = bench.load(system, "lock", clients, keys=names, more=prefix)
    return figures


def coordination(bench: Bench) -> None:
    ours, etcd = bench.asterias(3), bench.etcd()
    port = EtcdPort(os.path.join(bench.directory, "etcd-port"), ours)
    with bench.running(ours, etcd):
        wait_until("the etcd port serves", port.ready, 60)
        for system in (port, etcd):
            bench.load(system, "fill", CLIENTS, seconds=60, keys=READ_KEYS)
        for what, mode, keys in (("puts", "set", 100_000), ("ranges", "get", READ_KEYS)):
            a, b = bench.alternate(
                lambda: bench.load(port, mode, CLIENTS, keys=keys),
                lambda: bench.load(etcd, mode, CLIENTS, keys=keys),
            )
            bench.table.compare(f"gRPC {what}/s, {CLIENTS} clients", a, b, "per_second")
            bench.table.compare("  CPU us each", a, b, "cpu_us", "{:.1f}")
        for where, at_leader in (("the leader", True), ("a follower", False)):
            a, b = bench.alternate(
                lambda: watch_delay(bench, port, at_leader),
                lambda: watch_delay(bench, etcd, at_leader),
            )
            bench.table.compare(f"from a put to its event at {where}, p50 us", a, b, "p50_us")
        for what, clients, names in (
            ("one client", 1, 1),
            ("16 clients on one lock", 16, 1),
            (f"{CLIENTS} clients on 10,000 locks", CLIENTS, 10_000),
        ):
            a, b = bench.alternate(
                lambda: lock_rate(bench, ours, clients, names),
                lambda: lock_rate(bench, etcd, clients, names),
            )
            bench.table.compare(f"locks taken and released/s, {what}", a, b, "per_second")
