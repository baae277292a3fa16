"""The rows `http`: GET and PUT of 256 bytes through the HTTP API, beside the JSON gateway of etcd.
Both have three nodes, and wrk asks their leader."""
import base64
import json
import os
import pathlib
import subprocess
from collections.abc import Iterable
from functools import partial
from typing import Any

from measuring import Bench
from processes import cpu_seconds, free_port_base
from systems import Asterias, Etcd, System

KEYS = 10_000
CLIENTS = 64
VALUE = "v" * 256
SCRIPT = pathlib.Path(__file__).with_name("http_port.lua")


def ours(method: str, key: str) -> str:
    return f"{method}\t/v1/kv/{key}\t{VALUE if method == 'PUT' else ''}\n"


def theirs(method: str, key: str) -> str:
    fields = {"key": key, "value": VALUE} if method == "PUT" else {"key": key}
    body = {name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}
    return f"POST\t/v3/kv/{'put' if method == 'PUT' else 'range'}\t{json.dumps(body)}\n"


def run_wrk(
    bench: Bench, system: System, port: int, clients: int, lines: Iterable[str]
) -> dict[str, float]:
    """Each line is a request, in the form that http_port.lua reads."""
    requests = pathlib.Path(system.directory, "requests")
    requests.write_text("".join(lines))
    command = ["wrk", "-t1", f"-c{clients}", f"-d{max(1, round(bench.options.seconds))}"]
    command += ["-s", str(SCRIPT), f"http://127.0.0.1:{port}", str(requests)]
    os.sync()
    before = cpu_seconds(system.pids())
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    figures: dict[str, float] = json.loads(done.stdout.splitlines()[-1])
    if figures["failed"] or not figures["requests"]:
        raise RuntimeError(f"{system.name}: {done.stdout}")
    figures["cpu_us"] = (cpu_seconds(system.pids()) - before) * 1e6 / figures["requests"]
    return figures


def load(bench: Bench, system: Any, ports: list[int], method: str) -> dict[str, float]:
    line = theirs if system.protocol == "etcd" else ours
    lines = (line(method, f"key:{i:012}") for i in range(KEYS))
    figures = run_wrk(bench, system, ports[system.leader() or 0], CLIENTS, lines)
    bench.raw.append(dict(figures, system=system.name, mode=f"http {method}", clients=CLIENTS))
    return figures


def http(bench: Bench) -> None:
    first = free_port_base(3)
    command = bench.options.asterias.replace("--http-port 0", f"--http-port {first}")
    cluster, etcd = bench.make(Asterias, command, 3, bench.options.port_step), bench.make(Etcd)
    with bench.running(cluster, etcd):
        bench.load(cluster, "fill", CLIENTS, seconds=60, keys=KEYS)
        etcd.fill(0, KEYS)
        for method in ("GET", "PUT"):
            ours, theirs = bench.alternate(
                partial(load, bench, cluster, [first, first + 1, first + 2], method),
                partial(load, bench, etcd, etcd.ports, method),
            )
            what = f"HTTP {method}/s, {CLIENTS} clients, against etcd's JSON gateway"
            bench.table.compare(what, ours, theirs, "per_second")
            bench.table.compare("  CPU us each", ours, theirs, "cpu_us", unit="{:.1f}")
            bench.table.compare("  p99 us", ours, theirs, "p99_us")
