"""Checks that the memory of a node follows the setting `cache`, and not the size of its data."""
import argparse

import pytest
from _tap import expect
from soak.claims import Claims
from soak.nodes import BESIDE_CACHE_MIB, FILL_SECONDS_MAX, expect_within, fill, load, new_cluster

READ = ("--commands", "GET key:{n}")


@pytest.mark.soak("memory", build="asterias asterias-load")
def test_memory(claims: Claims, chosen: argparse.Namespace) -> None:
    """With ten million keys, a node stays within `cache` and 256 MiB (10 min)."""
    keys, most = 10 * chosen.size, chosen.cache_mib + BESIDE_CACHE_MIB
    within = f"a node stays within {most} MiB"
    with new_cluster(chosen, "--cache", f"{chosen.cache_mib}MiB") as cluster:
        with claims.claim(f"{within} while {keys} keys are written"):
            fill(cluster, chosen, keys, "--commands", "SET key:{n} {value}")
            expect_within(cluster, most)
        for how, mode, seconds in (
            ("each key is read", "fill", FILL_SECONDS_MAX),
            ("keys are read at random", "set", chosen.seconds or 60),
        ):
            with claims.claim(f"{within} while {how}"):
                words = ["--mode", mode, "--keys", keys, "--connections", 24, "--pipeline", 16]
                figures = load(cluster, chosen, *words, *READ, seconds=seconds)
                print(f"  {figures['acknowledged']} keys read, {figures['per_second']:.0f}/s")
                expect_within(cluster, most)
                expect(not figures["failed"], f"{figures['failed']}: {figures['first_failure']}")
                expect(mode != "fill" or figures["acknowledged"] >= keys, "not all keys were read")
