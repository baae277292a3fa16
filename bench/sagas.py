"""The rows `flows`: one node beside Temporal's server on SQLite, with three calls to one nginx."""
import concurrent.futures
import json
import pathlib
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial

from _flows import definition
from _resp import Resp
from conda import installed_prefix
from measuring import Bench
from processes import cpu_seconds, free_port_base
from sizes import Figures
from systems import System
from web_servers import Nginx

SCRIPTS = pathlib.Path(__file__).resolve().parent / "temporal"
CLIENTS = 32
CALL = {"call": "web", "method": "GET"}
Run = Callable[[System, int, float], tuple[int, float]]  # returns the runs, and their seconds


class Temporal(System):
    """Its server for development with the data in a file, and one worker in Node.js."""

    name = "temporal"

    def __init__(self, directory: str, backend: int) -> None:
        super().__init__(directory)
        prefix = installed_prefix("temporal", "temporalio-cli=1.7", "temporal")
        self.program = prefix / "bin/temporal"
        if not (SCRIPTS / "node_modules").exists():
            install = ["npm", "ci", "--ignore-scripts"]
            subprocess.run(install, cwd=SCRIPTS, check=True, stdout=sys.stderr)
        self.ports, self.backend = [free_port_base(1)], backend

    def launch(self) -> None:
        command = [self.program, "server", "start-dev", "--headless", "--ip", "127.0.0.1"]
        command += ["--port", self.ports[0], "--db-filename", f"{self.directory}/db"]
        command += ["--sqlite-pragma", "journal_mode=wal", "--sqlite-pragma", "synchronous=full"]
        command += ["--dynamic-config-value", "frontend.enableServerVersionCheck=false"]
        self.processes.start("server", list(map(str, command)))

    def ready(self) -> bool:
        socket.create_connection(("127.0.0.1", self.ports[0]), 5).close()
        worker = ["node", SCRIPTS / "worker.js", self.ports[0], self.backend]
        self.processes.start("worker", list(map(str, worker)))
        return True


def run_workflows(system: System, clients: int, seconds: float) -> tuple[int, float]:
    command = ["node", SCRIPTS / "starter.js", system.ports[0], clients, seconds]
    told = json.loads(subprocess.check_output(list(map(str, command)), timeout=seconds + 120))
    return told["ended"], told["seconds"]


def run_flows(system: System, clients: int, seconds: float) -> tuple[int, float]:
    text, begin = definition(CALL, CALL, CALL), time.monotonic()

    def work(_: int) -> int:
        ended = 0
        with Resp(("127.0.0.1", system.ports[0]), 60) as client:
            while time.monotonic() < begin + seconds:
                run = client.call("FLOW.WAIT", "f", client.call("FLOW.START", "f", text), 0)
                if json.loads(run)["state"] != "completed":
                    raise RuntimeError(f"a flow has failed: {run!r}")
                ended += 1
        return ended

    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        return sum(pool.map(work, range(clients))), time.monotonic() - begin


def load(bench: Bench, system: System, run: Run, clients: int) -> Figures:
    pids = system.pids()
    before = cpu_seconds(pids)
    ended, seconds = run(system, clients, bench.options.seconds)
    figures: Figures = {"per_second": ended / seconds}
    figures["cpu_us"] = (cpu_seconds(pids) - before) * 1e6 / ended
    bench.raw.append(dict(figures, system=system.name, mode="flows", clients=clients))
    return figures


def compare(bench: Bench, backend: int) -> None:
    ours, peer = bench.asterias(1), bench.make(Temporal, backend)
    with bench.running(ours, peer):
        with Resp(("127.0.0.1", ours.ports[0]), 60) as client:
            client.call("SERVICE.REGISTER", "web", "web-1", "127.0.0.1", backend)
        for system, run in ((ours, run_flows), (peer, run_workflows)):
            run(system, CLIENTS, 3)  # Node.js compiles its code while it runs
        for clients in (CLIENTS, 1):
            own, other = bench.alternate(
                partial(load, bench, ours, run_flows, clients),
                partial(load, bench, peer, run_workflows, clients),
            )
            what = f"flows/s of three calls, {clients} at a time, against Temporal on SQLite"
            bench.table.compare(what, own, other, "per_second", "{:,.1f}")
            bench.table.compare("  CPU us each, with the worker", own, other, "cpu_us")


def flows(bench: Bench) -> None:
    backend = bench.make(Nginx)
    with bench.running(backend):
        compare(bench, backend.ports[0])
