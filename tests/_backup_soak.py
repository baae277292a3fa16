#!/usr/bin/python3
"""A large backup under load (./dev soak backup). $MIB is its size, and $RATE its --rate."""
import os
import random
import statistics
import time

from _backup import Running, ask, done, resp, write
from _cluster import Cluster
from _tap import Claims, equal, expect

MIB = int(os.environ.get("MIB", 1024))
RATE = ("--rate", os.environ["RATE"]) if "RATE" in os.environ else ()
HOUR = 3600


def mebibyte(number):
    """{key: value}; the values can be compressed to half."""
    prng = random.Random(number)
    return {f"data:{number:05}:{i}": prng.randbytes(512).hex().encode() for i in range(1024)}


def load(cluster):
    """Two seconds of reads and writes on the keyspace that is backed up."""
    words = ("--connections", 16, "--seconds", 2, "--warmup", 0.1, "--keys", 1000, "--keep")
    return done("bench", "mixed", *words, *resp(cluster))


def summary(name, runs):
    p99, rate = (statistics.mean(run[field] for run in runs) for field in ("p99_us", "per_second"))
    worst = max(run["p99_us"] for run in runs)
    print(f"figure: {name}: p99 {p99:.0f} us (mean of {len(runs)} runs, worst {worst:.0f})", end="")
    print(f", {rate:.0f} operations/s")
    return p99


def main():
    claims = Claims()
    with Cluster() as source:
        directory = f"{source.directory}/backups"
        for number in range(MIB):
            write(source, ("MSET", *[word for pair in mebibyte(number).items() for word in pair]))
        for _ in range(MIB // 100):  # compactions of what was written
            load(source)
        usual, during = [load(source) for _ in range(3)], []
        began = time.monotonic()
        with Running("backup", directory, *RATE, *resp(source)) as backup:
            while backup.poll() is None:
                during.append(load(source))
            written = backup.finish()[0]["written_bytes"] >> 20
        print(f"figure: backup of {MIB} MiB: {time.monotonic() - began:.0f} s, {written} MiB")
        usual += [load(source) for _ in range(3)]
        with claims.claim("a backup at most doubles the 99th percentile"):
            ratio = summary("with backup", during[:-1] or during) / summary("without", usual)
            expect(ratio <= 2, f"{ratio:.1f} times")
        again = done("backup", directory, "--rate", 0, *resp(source), timeout=HOUR)
        print(f"figure: the next backup: {again['written_bytes'] >> 10} KiB")
        with Cluster() as new, claims.claim("the restore is equal by content"):
            began = time.monotonic()
            first = done("backup", "list", directory)["backups"][0]["id"]
            keys = done("restore", directory, "--id", first, *resp(new), timeout=HOUR)["keys"]
            print(f"figure: restore into three nodes: {time.monotonic() - began:.0f} s")
            equal(keys, MIB * 1024 + 1000, "keys")
            for wanted in map(mebibyte, range(MIB)):
                equal(ask(new, ("MGET", *wanted)), [list(wanted.values())])
    claims.end()


if __name__ == "__main__":
    main()
