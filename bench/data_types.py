"""Rows for hashes, lists, sets and sorted sets: beside Redis (`types`), and in a large collection
against a small one (`large`). The commands are patterns of `asterias-load --commands`."""
import functools

from measuring import Bench
from sizes import FILL_SECONDS_MAX, Figures
from systems import Redis, System

CLIENTS = 50
SMALL = 100
VALUE = ["--value-bytes", "32"]

# 1,000 collections of each type. Hashes and sorted sets have 100 elements, lists and sets grow.
ELEMENTS = 100_000
PUSH = "LPUSH list:{n%1000} {value}"
WRITES = [
    "HSET hash:{n/100} field{n%100} {r}",
    PUSH,
    "RPOP list:{n%1000}",
    "SADD set:{n%1000} member{r}",
    "ZADD board:{n/100} {r%1000000} player{n%100}",
]
READS = [
    "ZRANK board:{n/100} player{n%100}",
    "ZRANGEBYSCORE board:{n/100} {n} +inf LIMIT 0 10",
    "HGETALL user:{n/10}",
]

# @ is the size of the collection, which no row changes.
FILLS = {
    "HSET hash:@": "field{n} {r}",
    "RPUSH list:@": "{value}",
    "SADD set:@": "member{n}",
    "ZADD board:@": "{n} player{n}",
}
FILLED_AT_ONCE = 20
COSTS = {
    "ZRANK": "ZRANK board:@ player{n}",
    "LINDEX": "LINDEX list:@ {n}",
    "LRANGE of ten": "LRANGE list:@ {n} {n+9}",
    "ZRANGE of ten": "ZRANGE board:@ {n} {n+9}",
    "ZRANGEBYSCORE of ten": "ZRANGEBYSCORE board:@ {n} {n+9}",
    "HSET": "HSET hash:@ field{n} {r}",
    "ZADD": "ZADD board:@ {r%@} player{n}",
    "SADD and SREM": "SADD set:@ member{r}; SREM set:@ member{r}",
    "SADD and SPOP": "SADD set:@ member{r}; SPOP set:@",
}


def fill(bench: Bench, system: System, commands: str, count: int) -> None:
    more = ["--commands", commands, *VALUE]
    done = bench.load(system, "fill", 12, FILL_SECONDS_MAX, keys=count, pipeline=8, more=more)
    if done["acknowledged"] < count:
        raise RuntimeError(f"{commands}: {done['acknowledged']} of {count} written")


def measure(bench: Bench, system: System, commands: str, count: int) -> Figures:
    done = bench.load(system, "set", CLIENTS, keys=count, more=["--commands", commands, *VALUE])
    if done["failed"] > done["acknowledged"] / 100:
        raise RuntimeError(f"{commands}: {done['failed']} failed: {done['first_failure']}")
    return done


def types(bench: Bench) -> None:
    ours, redis = bench.asterias(3), bench.make(Redis, 2)
    count = min(ELEMENTS, bench.options.keys_max)
    with bench.running(ours, redis):
        bench.churn(ours, redis)
        for system in (ours, redis):
            for commands in (WRITES[0], WRITES[-1], "HSET user:{n/10} field{n%10} {value}"):
                fill(bench, system, commands, count)
            fill(bench, system, PUSH + 4 * " {value}", count)  # RPOP may be faster than LPUSH
        for commands in WRITES + READS:
            writes = commands in WRITES
            a, b = bench.alternate(
                lambda: measure(bench, ours, commands, count),
                lambda: measure(bench, redis, commands + writes * "; WAIT 1 5000", count),
            )
            what = f"{commands.split()[0]}/s, {CLIENTS} clients, against Redis 1+2"
            bench.table.compare(what + writes * " WAIT 1", a, b, "per_second")


def large(bench: Bench) -> None:
    ours = bench.asterias(3)
    sizes = (min(1_000_000, bench.options.keys_max), SMALL)
    with bench.running(ours):
        for size in sizes:
            step = size // FILLED_AT_ONCE
            for command, element in FILLS.items():
                words = [element.replace("{n}", f"{{n+{at}}}") for at in range(step, size, step)]
                commands = " ".join([command, element, *words])
                fill(bench, ours, commands.replace("@", str(size)), step)
        for name, commands in COSTS.items():
            a, b = bench.alternate(
                *[
                    functools.partial(measure, bench, ours, commands.replace("@", str(n)), n - 9)
                    for n in sizes
                ]
            )
            what = f"{name}, CPU us, {sizes[0]:,} elements against {SMALL}"
            bench.table.compare(what, a, b, "cpu_us", unit="{:.1f}")
