"""The processor time of scripts, on one node and on a Redis that syncs every write.

Both figures come from INFO, so they include the network, the log and all threads. Each is the
median of `rounds` runs on the same server. The server rests for a second before each run. Work that
it puts off until after its reply, such as a compaction, is not counted."""
import functools
import statistics
import time
from collections.abc import Callable
from typing import Any

import pytest
from _cluster import Cluster
from _redis_server import redis_server
from _resp import Error, Resp, encode
from _tap import equal
from soak.claims import Claims

JOBS, ARGUMENTS, REQUESTS, PIPELINE = 100_000, 10_000, 32_000, 16
ADD_JOBS = """for i = ARGV[1], ARGV[1] + 499 do
    redis.call('hset', 'job:' .. i, 'status', 'queued')
    redis.call('rpush', KEYS[1], i)
end"""
# RQ and BullMQ remove a backlog with such a loop.
REMOVE_JOBS = """local removed = 0
for id in function() return redis.call('lpop', KEYS[1]) or nil end do
    removed = removed + redis.call('del', 'job:' .. id)
    redis.call('del', 'job:' .. id .. ':dependents')
end
return removed"""
BUILD_STRINGS = """local all = {}
for i = 1, ARGV[1] do all[i] = '{"id":' .. 100000 + i .. ARGV[2] end
return #all"""
LIMIT_RATE = """local count = redis.call('incr', KEYS[1])
if count == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end
return {count, redis.call('pttl', KEYS[1])}"""
JOB_END = ',"class":"SendMail","queue":"default","args":["' + 330 * "x" + '"]}'

# A load prepares its data, and returns the part that is measured.
Load = Callable[[Resp], Callable[[], None]]


def expect(client: Resp, reply: Any, *words: Any) -> None:
    equal(client.call(*words), reply, "the reply of the script")


def removing_jobs(client: Resp) -> Callable[[], None]:
    for first in range(0, JOBS, 500):
        client.call("EVAL", ADD_JOBS, 1, "queue", first)
    return functools.partial(expect, client, JOBS, "EVAL", REMOVE_JOBS, 1, "queue")


def similar_arguments(client: Resp) -> Callable[[], None]:
    jobs = [f'{{"id":{100_000 + number}{JOB_END}' for number in range(ARGUMENTS)]
    return functools.partial(expect, client, ARGUMENTS, "EVAL", "return #ARGV", 0, *jobs)


def similar_built_strings(client: Resp) -> Callable[[], None]:
    words = ("EVAL", BUILD_STRINGS, 0, ARGUMENTS, JOB_END)
    return functools.partial(expect, client, ARGUMENTS, *words)


def computing(client: Resp) -> Callable[[], None]:
    script = "local sum = 0 for i = 1, 3e6 do sum = sum + math.floor(i / 3) % 2 end return sum"
    return functools.partial(expect, client, 1_500_000, "EVAL", script, 0)


def limiting_rates(client: Resp) -> Callable[[], None]:
    digest = client.call("SCRIPT", "LOAD", LIMIT_RATE)
    calls = [encode("EVALSHA", digest, 1, f"rate:{n % 1000}", 600_000) for n in range(REQUESTS)]

    def run() -> None:
        for first in range(0, REQUESTS, PIPELINE):
            client.send(b"".join(calls[first : first + PIPELINE]))
            errors = [one for _ in range(PIPELINE) if isinstance(one := client.reply(), Error)]
            equal(errors, [], "the errors of the rate limiter")

    return run


LOADS: dict[str, Load] = {
    "10,000 arguments that differ in a counter": similar_arguments,
    "a script builds 10,000 such strings": similar_built_strings,
    "a loop of 3 million steps": computing,
    "32,000 calls of a rate limiter, in pipelines of 16": limiting_rates,
    "one script removes 100,000 jobs": removing_jobs,
}


def seconds_used(client: Resp) -> float:
    fields = dict(line.split(b":") for line in client.call("INFO", "cpu").split() if b":" in line)
    return float(fields[b"used_cpu_user"]) + float(fields[b"used_cpu_sys"])


def cost_of(load: Load, address: tuple[str, int], rounds: int) -> float:
    costs = []
    with Resp(address, 60) as client:
        for _ in range(rounds):
            run = load(client)
            time.sleep(1)
            before = seconds_used(client)
            run()
            costs.append(seconds_used(client) - before)
    return statistics.median(costs)


@pytest.mark.soak("script_costs")
@pytest.mark.cluster(nodes=1)
def test_script_costs(cluster: Cluster, claims: Claims, rounds: int = 5) -> None:
    """Long and short scripts take at most twice the processor time that they take in Redis."""
    with redis_server("--appendonly", "yes", "--appendfsync", "always") as peer:
        for name, load in LOADS.items():
            ours, theirs = (cost_of(load, one, rounds) for one in (cluster.nodes[0].resp, peer))
            with claims.claim(f"{name}: {1000 * ours:.1f} ms, Redis {1000 * theirs:.1f} ms"):
                assert ours <= 2 * theirs
