"""Starts the systems of a benchmark run and measures them. The modules of rows build on this."""
import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import statistics
import subprocess
import sys

from processes import cpu_seconds
from systems import Asterias, AsteriasNode, Etcd
from table import Table

# The collections are those of redis-benchmark. Every pop follows a push, so no reply is empty.
CHURN = (
    "SET churn:{n} {value}; DEL churn:{r%100000}; SET brief:{n} {value} PX 2000;"
    "RPUSH mylist {value}; LPOP mylist; SADD myset {r}; SPOP myset;"
    "HSET myhash {n} {value}; HDEL myhash {r%100000}; ZADD myzset {n} {r}; ZPOPMIN myzset"
)


class Bench:
    def __init__(self, options, directory):
        self.options, self.directory = options, directory
        self.table, self.raw, self.made, self.seed = Table(), [], 0, 0

    # -- systems ------------------------------------------------------------------------------
    def make(self, kind, *args):
        self.made += 1
        return kind(os.path.join(self.directory, "s%d" % self.made), *args)

    def asterias(self, nodes):
        if not self.options.asterias:
            return None
        return self.make(Asterias, self.options.asterias, nodes, self.options.port_step)

    def etcd(self):
        return self.make(Etcd)

    def node(self, certificate=None):
        """One durable node of the program itself; None if there is none."""
        if not self.options.asterias:
            return None
        return self.make(AsteriasNode, self.options.program, certificate)

    @contextlib.contextmanager
    def running(self, *systems):
        """Starts what is not None; stops it and deletes its data at the end."""
        systems = [s for s in systems if s]
        try:
            for s in systems:
                s.start()
            yield
        finally:
            for s in systems:
                s.stop()
                shutil.rmtree(s.directory, ignore_errors=True)

    def churn(self, *systems):
        """Writes, deletes and lets expire for --churn seconds, in all systems at the same time.
        In etcd it overwrites keys."""

        def run(system):
            commands = ["--commands", CHURN] if system.protocol == "resp" else []
            return self.load(system, "set", 16, self.options.churn, pipeline=4, more=commands)

        if self.options.churn:
            with concurrent.futures.ThreadPoolExecutor() as pool:
                list(pool.map(run, filter(None, systems)))

    # -- one measurement ----------------------------------------------------------------------
    def long_seconds(self):
        """For loads that begin slowly, or have many operations under way."""
        return 2 * self.options.seconds

    def load(
        self, system, mode, clients, seconds=None, nodes=None, keys=100_000, pipeline=1, more=()
    ):
        """One run of the generator: its figures, and cpu_us, the servers' CPU per operation."""
        seconds = seconds or self.options.seconds
        self.seed += 1
        command = [
            self.options.load,
            "--protocol",
            system.protocol,
            "--endpoints",
            system.endpoints(nodes),
            "--mode",
            mode,
            "--connections",
            str(clients),
            "--pipeline",
            str(pipeline),
            "--tls",
            "yes" if system.tls else "no",
            "--seconds",
            str(seconds),
            "--warmup",
            str(min(0.5, seconds / 5)),
            "--value-bytes",
            "256",
            "--keys",
            str(keys),
            "--seed",
            str(self.seed),
            *more,
        ]
        os.sync()  # no measurement pays for what the one before it left to be written
        pids = system.pids()
        before = cpu_seconds(pids)
        done = subprocess.run(command, capture_output=True, text=True, timeout=seconds + 30)
        if not done.stdout:
            raise RuntimeError("%s %s: %s" % (system.name, mode, done.stderr.strip()))
        figures = json.loads(done.stdout)
        alive = [p for p in pids if os.path.exists("/proc/%d" % p)]
        if alive == pids:
            figures["cpu_us"] = (cpu_seconds(pids) - before) * 1e6 / max(figures["acknowledged"], 1)
        if figures["failed"]:
            print(
                "note: %s, %s, %d clients: %d failed (%s)"
                % (system.name, mode, clients, figures["failed"], figures["first_failure"]),
                file=sys.stderr,
            )
        self.raw.append(
            dict(figures, system=system.name, mode=mode, clients=clients, pipeline=pipeline)
        )
        return figures

    def redis_benchmark(self, system, clients, pipeline, count, test="set", keep=True):
        """Operations per second, and cpu_us as load(); without `keep` each on a new connection."""
        command = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(system.ports[0])]
        command += ["-c", str(clients), "-P", str(pipeline), "-n", str(count), "-t", test, "--csv"]
        command += ["-r", "1000000", "-d", "256", "-k", str(int(keep))]
        command += ["--tls", "--insecure"] if system.tls else []
        os.sync()
        pids = system.pids()
        before = cpu_seconds(pids)
        out = subprocess.run(command, capture_output=True, text=True, timeout=300).stdout
        rate = re.search(r'^"%s","([0-9.]+)"' % test.upper(), out, re.M)
        if not rate:
            raise RuntimeError("redis-benchmark: " + out[-300:])
        figures = {
            "per_second": float(rate.group(1)),
            "cpu_us": (cpu_seconds(pids) - before) * 1e6 / count,
        }
        about = {"mode": "redis-benchmark " + test, "clients": clients, "pipeline": pipeline}
        self.raw.append(dict(figures, system=system.name, keep=keep, **about))
        return figures

    def alternate(self, *measurements):
        """Median figures of each callable (None stays None), run in turn."""
        seen = [[] for _ in measurements]
        for _ in range(self.options.runs):
            for i, measure in enumerate(measurements):
                if measure:
                    seen[i].append(measure())
        return [
            {
                key: statistics.median(r[key] for r in runs)
                for key, value in runs[0].items()
                if isinstance(value, (int, float)) and all(key in r for r in runs)
            }
            if runs
            else None
            for runs in seen
        ]
