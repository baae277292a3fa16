"""The rows `redis-benchmark`: its tests from SET to MSET, on a durable node and Redis."""
import csv
import json
import os
import statistics
import subprocess
import urllib.parse

from measuring import Bench
from systems import AsteriasNode, Redis, System

SECONDS_LEAST = 3  # of each run of each test
FIRST_REQUESTS = 20_000
MARGIN = 1.3
PIPELINES = (1, 16)
# The tests that pop run with those that fill their key, and so with as many requests.
TESTS = "set get incr lpush,rpush,lpop,rpop sadd,spop hset zadd,zpopmin lrange_100 mset".split()
PREPARATION = "LPUSH (needed to benchmark LRANGE)"

Rates = dict[str, float]  # requests per second, by test
Target = tuple[System, list[str]]  # with the options that log in


def rates(bench: Bench, target: Target, tests: str, pipeline: int, requests: int) -> Rates:
    system, login = target
    command = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(system.ports[0]), "--csv", *login]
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


def medians(bench: Bench, systems: list[Target], tests: str, pipeline: int) -> list[Rates]:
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


def new_application(node: AsteriasNode) -> list[str]:
    """Returns the options that log in as that application."""
    password = os.urandom(16).hex()

    def ask(*words: str) -> str:
        line = [node.program, *words, "--node", node.endpoints(), "--profile", "none"]
        variables = os.environ | ({"ASTERIAS_PASSWORD": password} if "--user" in words else {})
        return subprocess.check_output(line, input=password, env=variables, text=True, timeout=60)

    ask("user", "add", "root", "--role", "admin")
    created = json.loads(ask("app", "create", "bench", "--user", "root", "--json"))
    url = urllib.parse.urlsplit(created["variables"]["REDIS_URL"])
    return ["--user", "bench", "-a", str(url.password)]


def summarise(bench: Bench, about: str, ours: Rates, redis: Rates) -> None:
    worst = min(redis, key=lambda test: ours[test] / redis[test])
    bench.table.compare(f"{about}lowest ratio, {worst}", ours, redis, worst)
    means = (statistics.geometric_mean(each.values()) for each in (ours, redis))
    bench.table.row(about + "geometric mean", *means)


def default_tests(bench: Bench) -> None:
    node = bench.node()
    systems = [bench.make(Redis, 0), node]
    if bench.options.other:
        systems.append(bench.make(AsteriasNode, bench.options.other))
    with bench.running(*systems):
        bench.churn(*systems)
        for pipeline in PIPELINES:
            about = f"one durable node, -P {pipeline}: "
            found: list[Rates] = [{} for _ in systems]
            for tests in TESTS:
                new = medians(bench, [(system, []) for system in systems], tests, pipeline)
                found = [before | more for before, more in zip(found, new)]
            redis, ours, *others = found
            for test in redis:
                bench.table.compare(about + test, ours, redis, test)
            summarise(bench, about, ours, redis)
            for other in others:
                summarise(bench, "  the other build: ", other, redis)
        login = new_application(node)
        for test in ("SET", "GET"):
            inside, outside = medians(bench, [(node, login), (node, [])], test, PIPELINES[-1])
            what = f"{test}/s, -P {PIPELINES[-1]}, with an application's login against without"
            bench.table.compare(what, inside, outside, test)
