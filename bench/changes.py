"""The rows `changes`: scripts, streams and BullMQ beside Redis, and what a history costs a SET."""
import pathlib
import subprocess
import sys

from data_types import CLIENTS, measure
from measuring import Bench
from processes import wait_until
from sizes import Figures
from systems import Asterias, Redis, System, resp

KEYS = 10_000
RATE_LIMITER = (
    "local n = redis.call('INCR', KEYS[1]) "
    "if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end return n"
)
QUEUES = pathlib.Path(__file__).resolve().parent / "soak/queues"


def bullmq(bench: Bench, system: System) -> Figures:
    port = system.ports[system.leader() or 0]
    command = ["node", "bullmq_rate.js", str(port), str(bench.long_seconds())]
    done = subprocess.run(command, cwd=QUEUES, capture_output=True, text=True, check=True)
    return {"per_second": float(done.stdout)}


def beside_redis(bench: Bench, ours: System, redis: System) -> None:
    loaded = [resp(one.ports[0], "SCRIPT", "LOAD", RATE_LIMITER).strip() for one in (ours, redis)]
    for commands in (
        f"EVALSHA {loaded[0]} 1 limit:{{n}} 60000",
        "XADD stream:{n%100} MAXLEN ~ 10000 * field {value}",
    ):
        a, b = bench.alternate(
            lambda: measure(bench, ours, commands, KEYS),
            lambda: measure(bench, redis, commands + "; WAIT 1 5000", KEYS),
        )
        what = f"{commands.split()[0]}/s, {CLIENTS} clients, against Redis 1+2 WAIT 1"
        bench.table.compare(what, a, b, "per_second")
    what = "BullMQ jobs/s, against Redis 1+2 without WAIT"
    if not (QUEUES / "node_modules").exists():
        subprocess.run(["npm", "ci", "--ignore-scripts"], cwd=QUEUES, check=True, stdout=sys.stderr)
    a, b = bench.alternate(lambda: bullmq(bench, ours), lambda: bullmq(bench, redis))
    bench.table.compare(what, a, b, "per_second")


def with_history(bench: Bench, system: Asterias, choice: str) -> Figures:
    door = f"127.0.0.1:{system.ports[0]}"
    order = ["keyspace", "set", "default", "--history", choice, "--node", door]
    subprocess.run([bench.options.program, *order], capture_output=True, check=True)
    wait_until("the cluster serves", system.ready, 10)
    figures: Figures = bench.load(system, "set", CLIENTS)
    return figures


def changes(bench: Bench) -> None:
    ours, redis = bench.asterias(3), bench.make(Redis, 2)
    with bench.running(ours, redis):
        bench.churn(ours, redis)
        beside_redis(bench, ours, redis)
        a, b = bench.alternate(
            lambda: with_history(bench, ours, "on"), lambda: with_history(bench, ours, "off")
        )
        what = f"SET/s, {CLIENTS} clients, with a history against without"
        bench.table.compare(what, a, b, "per_second")
