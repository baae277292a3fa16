"""Checks of the storage of files: churn, and a flood beside SET."""
import argparse
import concurrent.futures
import os
import time

import pytest
from _cluster import Node
from _locks import fields, surely
from _tap import poll
from soak.claims import Claims
from soak.churn import SECONDS, SIZES, SMALL_CACHE, Churn, age
from soak.flood import Bystander
from soak.nodes import new_cluster

RATE = 200  # commands a second
WRITERS, FILE_MIB = 4, 8

# The bucket {key} keeps {size} files. Those of CHUNKED do not fit into their manifests.
CHUNKED = 260 * "{value}"
STEPS = f"""FILE.PUT {{key}}/{{new}} {{value}}; FILE.DELETE {{key}}/{{old}}
    FILE.PUT {{key}}/part {CHUNKED}; FILE.RENAME {{key}}/part {{key}}/{{middle}} REPLACE
    FILE.GET {{key}}/{{oldest}} LENGTH 10; FILE.INFO {{key}}/{{new}}; FILE.LIST {{key}}/ COUNT 10"""


@pytest.mark.soak("files-ageing")
def test_files_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on small and chunked files, no cost grows (5 min)."""
    with new_cluster(chosen, "--balance", "off", *SMALL_CACHE) as cluster:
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


@pytest.mark.soak("files-flood", build="asterias asterias-load")
def test_files_flood(claims: Claims, chosen: argparse.Namespace) -> None:
    """A flood of uploads hardly delays a SET (1 min)."""
    seconds = chosen.seconds or 30
    with new_cluster(chosen, "--balance", "off") as cluster:
        node = cluster.nodes[0]
        surely(node, "FILE.CREATE", "flood")
        surely(node, "FILE.PUT", "flood/first", bytes(8 * 2**20))  # makes all groups
        bystander = Bystander(claims, cluster, chosen, seconds)
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            writers = [
                pool.submit(write_files, cluster.nodes[n % 3], f"flood/{n}", seconds + 1)
                for n in range(WRITERS)
            ]
            bystander.claim_little_delay("the writers")
        with claims.claim("no upload fails"):
            files = sum(writer.result() for writer in writers)
            print(f"  {files * FILE_MIB / (seconds + 1):.0f} MiB/s", flush=True)
        with claims.claim("the chunks of the replaced files are deleted"):
            poll(lambda: fields(surely(node, "FILE.STATS"))["garbage"] == 0, 300, "the collector")
        bystander.claim_no_election()
