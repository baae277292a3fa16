"""Checks of the storage of files: churn, overwriting, and a flood beside SET."""
import argparse
import time

import pytest
from _cluster import Cluster
from _locks import fields, surely
from _tap import poll
from bulk import Uploaders
from soak.claims import Claims
from soak.churn import SECONDS, SIZES, SMALL_CACHE, Churn, age
from soak.flood import Bystander
from soak.nodes import new_cluster
from soak.steady import claim_space_returns, claim_steady_costs, wanted_live_mib

RATE = 200  # commands a second
FLOOD_LIVE_MIB = 64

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


def new_uploaders(cluster: Cluster, live_mib: float) -> Uploaders:
    surely(cluster.nodes[0], "FILE.CREATE", "large")
    surely(cluster.nodes[0], "FILE.PUT", "large/first", bytes(8 * 2**20))  # makes all groups
    return Uploaders([node.resp for node in cluster.nodes], "large", live_mib)


@pytest.mark.soak("files-steady")
def test_files_steady(claims: Claims, chosen: argparse.Namespace) -> None:
    """While 2 GiB of files are overwritten, a byte is written 2.3 times, and little is kept."""
    with new_cluster(chosen, "--command-timeout", "30s") as cluster:
        uploaders = new_uploaders(cluster, wanted_live_mib(chosen))
        claim_steady_costs(claims, cluster, chosen, uploaders, uploaders.live_mib)

        def delete_all() -> None:
            words = ["FILE.DELETE", "large/", "PREFIX"]  # a call deletes at most 1,000 files
            poll(lambda: surely(cluster.nodes[0], *words) == 0, 60, "an empty bucket")

        claim_space_returns(claims, cluster, delete_all)


@pytest.mark.soak("files-flood", build="asterias asterias-load")
def test_files_flood(claims: Claims, chosen: argparse.Namespace) -> None:
    """A flood of uploads hardly delays a SET (1 min)."""
    seconds = chosen.seconds or 30
    with new_cluster(chosen, "--balance", "off") as cluster:
        node, uploaders = cluster.nodes[0], new_uploaders(cluster, FLOOD_LIVE_MIB)
        bystander = Bystander(claims, cluster, chosen, seconds)
        with claims.claim("no upload fails"):
            begin = time.monotonic()
            with uploaders.running():
                bystander.claim_little_delay("the writers")
            print(f"  {uploaders.mib() / (time.monotonic() - begin):.0f} MiB/s", flush=True)
        with claims.claim("the chunks of the replaced files are deleted"):
            poll(lambda: fields(surely(node, "FILE.STATS"))["garbage"] == 0, 300, "the collector")
        bystander.claim_no_election()
