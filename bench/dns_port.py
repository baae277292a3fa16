"""The rows `dns`: one node beside dnsmasq, with the same names, under dnsperf on loopback."""
import os
import pathlib
import random
import re
import socket
import subprocess

from _resp import Resp, encode
from measuring import Bench
from processes import cpu_seconds, free_port_base, wait_until
from sizes import Figures
from systems import System

SERVICES, INSTANCES_EACH = 1000, 3
INSTANCES = [
    (f"s{service}", f"s{service}-{number}", f"10.{number}.{service // 256}.{service % 256}")
    for service in range(SERVICES)
    for number in range(INSTANCES_EACH)
]
QUESTIONS = [("3 addresses", "s", "NOERROR"), ("no such name", "x", "NXDOMAIN")]


class Dnsmasq(System):
    """It has no upstream server, and reads no file of the machine."""

    name = "dnsmasq"

    def launch(self) -> None:
        self.ports = [free_port_base(1)]
        hosts = pathlib.Path(self.directory, "hosts")
        hosts.write_text("".join(f"{at} {name}.service.asterias\n" for name, _, at in INSTANCES))
        command = ["/usr/sbin/dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv"]
        command += ["--no-hosts", f"--addn-hosts={hosts}", "--local=/asterias/"]
        command += ["--bind-interfaces", "--listen-address=127.0.0.1", f"--port={self.ports[0]}"]
        self.processes.start("dnsmasq", command)

    def ready(self) -> bool:
        socket.create_connection(("127.0.0.1", self.ports[0]), 5).close()
        return True


def register_all(port: int) -> None:
    with Resp(("127.0.0.1", port), 60) as client:
        client.send(b"".join(encode("SERVICE.REGISTER", *one, 80) for one in INSTANCES))
        if errors := [reply for _ in INSTANCES if (reply := client.reply()) != 1]:
            raise RuntimeError(f"SERVICE.REGISTER: {errors[0]}")
        client.call("SERVICE.FIND", "COUNT", 1)  # so that the copy of the node is current


def dnsperf(bench: Bench, system: System, port: int, queries: str, code: str) -> Figures:
    command = ["dnsperf", "-s", "127.0.0.1", "-p", str(port), "-d", queries, "-c", "8", "-q", "100"]
    command += ["-l", str(bench.options.seconds)]
    pids = system.pids()
    before = cpu_seconds(pids)
    told = subprocess.run(command, capture_output=True, text=True, timeout=600, check=True).stdout
    rate = re.search(r"Queries per second: +([\d.]+)", told)
    answered = re.search(rf"Response codes: +{code} (\d+) \(100\.00%\)", told)
    if not rate or not answered:
        raise RuntimeError(f"dnsperf at {system.name}: {told[-500:]}")
    used = cpu_seconds(pids) - before
    figures = {"per_second": float(rate[1]), "cpu_us": used * 1e6 / int(answered[1])}
    bench.raw.append(dict(figures, system=system.name, mode=f"dnsperf {code}"))
    return figures


def dns(bench: Bench) -> None:
    ours, peer, port = bench.asterias(1), bench.make(Dnsmasq), free_port_base(1)
    ours.command += f" --dns-port {port} --shards 1"  # dnsmasq has one thread, too
    queries = os.path.join(bench.directory, "queries")
    with bench.running(ours, peer):
        wait_until("the node leads", lambda: ours.leader() is not None, 60)
        register_all(ours.ports[0])
        for what, letter, code in QUESTIONS:
            numbers = random.Random(1).sample(range(SERVICES), SERVICES)
            lines = (f"{letter}{number}.service.asterias A\n" for number in numbers)
            pathlib.Path(queries).write_text("".join(lines))
            a, b = bench.alternate(
                lambda: dnsperf(bench, ours, port, queries, code),
                lambda: dnsperf(bench, peer, peer.ports[0], queries, code),
            )
            bench.table.compare(f"DNS queries/s over UDP, {what}", a, b, "per_second")
            bench.table.compare("  CPU us each", a, b, "cpu_us", "{:.1f}")
