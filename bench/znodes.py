"""The rows `zookeeper`: three nodes beside three servers of Debian's ZooKeeper."""
import os
import pathlib
import socket

from measuring import Bench
from processes import free_port_base, pss_mib, wait_until
from systems import Asterias, System

CLIENTS = 64
ZNODES = 1_000_000


class ZooKeeper(System):
    name, protocol = "ZooKeeper 3", "zookeeper"

    def launch(self) -> None:
        base = free_port_base(9)
        self.ports = [base, base + 3, base + 6]
        lines = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"]
        for i, port in enumerate(self.ports, 1):
            lines.append(f"server.{i}=127.0.0.1:{port + 1}:{port + 2};127.0.0.1:{port}")
        for i in 1, 2, 3:
            (data := pathlib.Path(self.directory, f"n{i}")).mkdir()
            (data / "myid").write_text(str(i))
            (data / "zoo.cfg").write_text("\n".join([*lines, f"dataDir={data}"]))
            # This heap is the default of ZooKeeper's own start script.
            java = ["java", "-Xmx1000m", "-cp", "/usr/share/java/zookeeper.jar"]
            java += ["org.apache.zookeeper.server.quorum.QuorumPeerMain", str(data / "zoo.cfg")]
            self.processes.start(f"zookeeper{i}", java)

    def ready(self) -> bool:
        for port in self.ports:
            with socket.create_connection(("127.0.0.1", port), 5) as link, link.makefile() as text:
                link.sendall(b"srvr")
                if "Mode: " not in text.read():
                    return False
        return True


class ZooKeeperPort(ZooKeeper):
    """The ZooKeeper ports of a cluster of Asterias, which is started and stopped on its own."""

    def __init__(self, directory: str, cluster: Asterias) -> None:
        super().__init__(directory)
        base = free_port_base(cluster.nodes)
        cluster.command += f" --zookeeper-port {base}"
        self.ports = [base + i for i in range(cluster.nodes)]
        self.name, self.processes = "asterias, ZooKeeper port", cluster.processes


def znodes(bench: Bench) -> None:
    cluster, peer = bench.asterias(3), bench.make(ZooKeeper)
    ours = ZooKeeperPort(os.path.join(bench.directory, "zookeeper-port"), cluster)
    patient = ["--timeout", "30"]
    with bench.running(cluster, peer):
        wait_until("the ZooKeeper port serves", ours.ready, 60)
        a, b = (
            bench.load(system, "fill", CLIENTS, 900, keys=ZNODES, pipeline=16, more=patient)
            for system in (ours, peer)
        )
        bench.table.compare("znodes created/s, pipelines of 16", a, b, "per_second")
        bench.table.compare("  CPU us each", a, b, "cpu_us", "{:.1f}")
        for what, mode in ("setData", "set"), ("getData", "get"):
            a, b = bench.alternate(
                lambda: bench.load(ours, mode, CLIENTS, more=patient),
                lambda: bench.load(peer, mode, CLIENTS, more=patient),
            )
            bench.table.compare(f"{what}/s, {CLIENTS} clients", a, b, "per_second")
            bench.table.compare("  CPU us each", a, b, "cpu_us", "{:.1f}")
        memory = pss_mib(ours.pids()), pss_mib(peer.pids())
        bench.table.row("MiB of three servers with a million znodes", *memory)
