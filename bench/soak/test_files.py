"""Checks of the storage of files: churn, and a flood beside SET."""
import argparse
import concurrent.futures
import os
import time

from _cluster import Cluster, Node
from _locks import fields, surely
from _tap import Claims, equal, expect, poll
from soak.ageing import SECONDS, SIZES, SMALL_CACHE, Churn, age
from soak.broker import DELAY_MS_MAX, set_p99_ms
from soak.checks import Check
from soak.rounds import terms

RATE = 200  # commands a second
WRITERS, FILE_MIB = 4, 8

# The bucket {key} keeps {size} files. Those of CHUNKED do not fit into their manifests.
CHUNKED = 260 * "{value}"
STEPS = f"""FILE.PUT {{key}}/{{new}} {{value}}; FILE.DELETE {{key}}/{{old}}
    FILE.PUT {{key}}/part {CHUNKED}; FILE.RENAME {{key}}/part {{key}}/{{middle}} REPLACE
    FILE.GET {{key}}/{{oldest}} LENGTH 10; FILE.INFO {{key}}/{{new}}; FILE.LIST {{key}}/ COUNT 10"""


def files_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    with Cluster(options=["--balance", "off", *SMALL_CACHE, *chosen.serve.split()]) as cluster:
        churns = [Churn("files", STEPS, pipelined) for pipelined in (True, False)]
        for bucket in [f"{churn.key}-{size}" for churn in churns for size in SIZES]:
            surely(cluster.nodes[0], "FILE.CREATE", bucket)
        surely(cluster.nodes[0], "FILE.PUT", f"{bucket}/z", bytes(8 * 2**20))  # makes all groups
        age(claims, cluster, "@files", churns, RATE, chosen.seconds or SECONDS)


def write_files(node: Node, path: str, seconds: float) -> int:
    """Replaces one file again and again, and returns how often."""
    content, count, end = os.urandom(FILE_MIB * 2**20), 0, time.monotonic() + seconds
    with node.resp_client(60) as client:
        while time.monotonic() < end:
            client.call("FILE.PUT", path, content)
            count += 1
    return count


def files_flood(claims: Claims, chosen: argparse.Namespace) -> None:
    seconds = chosen.seconds or 30
    with Cluster(options=["--balance", "off", *chosen.serve.split()]) as cluster:
        node = cluster.nodes[0]
        surely(node, "FILE.CREATE", "flood")
        surely(node, "FILE.PUT", "flood/first", bytes(8 * 2**20))  # makes all groups
        before, usual = terms(cluster), set_p99_ms(cluster, chosen, seconds / 4)
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            writers = [
                pool.submit(write_files, cluster.nodes[n % 3], f"flood/{n}", seconds + 1)
                for n in range(WRITERS)
            ]
            with claims.claim(f"the writers delay 99 % of the SETs by at most {DELAY_MS_MAX} ms"):
                delay = set_p99_ms(cluster, chosen, seconds) - usual
                expect(delay <= DELAY_MS_MAX, f"they delay them by {delay:.0f} ms")
        with claims.claim("no upload fails"):
            files = sum(writer.result() for writer in writers)
            print(f"  {files * FILE_MIB / (seconds + 1):.0f} MiB/s", flush=True)
        with claims.claim("the chunks of the replaced files are deleted"):
            poll(lambda: fields(surely(node, "FILE.STATS"))["garbage"] == 0, 300, "the collector")
        with claims.claim("there is no election"):
            equal(terms(cluster) - before, 0, "new terms")


CHECKS = {
    "files-ageing": Check("churn of small and chunked files", "5 min", files_ageing),
    "files-flood": Check("a flood of uploads does not hold up SET", "1 min", files_flood),
}
