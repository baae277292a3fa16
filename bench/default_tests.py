"""The rows `redis-benchmark`: its default tests, on one durable node and on one durable Redis."""
import csv
import os
import statistics
import subprocess

from measuring import Bench
from systems import Redis, System

SECONDS_LEAST = 3  # of each run of each test
FIRST_REQUESTS = 20_000
MARGIN = 1.3
PIPELINES = (1, 16)
# The tests that pop run with those that fill their key, and so with as many requests.
TESTS = (
    "ping_inline ping_mbulk set get incr lpush,rpush,lpop,rpop sadd,spop hset zadd,zpopmin"
    " lrange_100 lrange_300 lrange_500 lrange_600 mset"
).split()
PREPARATION = "LPUSH (needed to benchmark LRANGE)"

Rates = dict[str, float]  # requests per second, by test


def rates(bench: Bench, system: System, tests: str, pipeline: int, requests: int) -> Rates:
    command = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(system.ports[0]), "--csv"]
    command += ["-r", "100000", "-d", "64", "-P", str(pipeline), "-n", str(requests), "-t", tests]
    os.sync()
    done = subprocess.run(command, capture_output=True, text=True, timeout=1800, check=False)
    found = {row["test"]: float(row["rps"]) for row in csv.DictReader(done.stdout.splitlines())}
    found.pop(PREPARATION, None)
    if done.returncode or not found:
        raise RuntimeError(f"redis-benchmark on {system.name}: {done.stderr.strip()[-300:]}")
    about = {"system": system.name, "mode": "redis-benchmark", "pipeline": pipeline}
    bench.raw.append({**found, **about, "requests": requests})
    return found


def medians(bench: Bench, systems: list[System], tests: str, pipeline: int) -> list[Rates]:
    """Runs the systems in turn. redis-benchmark counts requests and not time, so after a run that
    was too short, all runs begin again with more requests."""
    seconds = max(SECONDS_LEAST, bench.options.seconds)
    requests = FIRST_REQUESTS
    runs: list[Rates] = []
    while len(runs) < bench.options.runs * len(systems):
        runs.append(rates(bench, systems[len(runs) % len(systems)], tests, pipeline, requests))
        if (needed := seconds * max(runs[-1].values())) > requests:
            requests, runs = round(MARGIN * needed), []
    return [
        {test: statistics.median(run[test] for run in runs[i :: len(systems)]) for test in runs[0]}
        for i in range(len(systems))
    ]


def default_tests(bench: Bench) -> None:
    systems = [bench.make(Redis, 0), bench.node()]
    with bench.running(*systems):
        bench.churn(*systems)
        for pipeline in PIPELINES:
            about = f"one durable node, -P {pipeline}: "
            redis: Rates = {}
            ours: Rates = {}
            for tests in TESTS:
                of_redis, of_ours = medians(bench, systems, tests, pipeline)
                redis |= of_redis
                ours |= of_ours
                for test in of_redis:
                    bench.table.compare(about + test, ours, redis, test)
            worst = min(redis, key=lambda test: ours[test] / redis[test])
            bench.table.compare(f"{about}lowest ratio, {worst}", ours, redis, worst)
            means = [{"mean": statistics.geometric_mean(each.values())} for each in (ours, redis)]
            bench.table.compare(about + "geometric mean", means[0], means[1], "mean")
