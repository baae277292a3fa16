"""Checks of a bucket with a million objects, and of a key with 100,000 versions."""
import argparse
import contextlib
import itertools
import statistics
import time
from collections.abc import Iterable
from typing import Any

import pytest
from _cluster import Cluster
from _locks import fields, surely
from _resp import Error, Resp, encode
from _s3 import client, make_bucket, send
from _tap import equal, expect, poll
from soak.claims import Claims
from soak.flood import Bystander
from soak.nodes import groups_of, new_cluster, percent_of_core, pid_of

CONNECTIONS, PIPELINE = 60, 50
PAGE, LISTINGS = 1000, 40
SLOWDOWN_MAX = 1.5
IDLE_PERCENT_MAX = 1
EMPTIED_SECONDS_MAX = 1


def put_files(cluster: Cluster, paths: Iterable[str]) -> None:
    """Stores tiny files through the leader of @files, with many pipelines at once."""
    address, rest, began, count = cluster.leader("@files").resp, iter(paths), time.monotonic(), 0
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Resp(address, 60)) for _ in range(CONNECTIONS)]
        while (batches := [list(itertools.islice(rest, PIPELINE)) for _ in clients])[0]:
            for one, batch in zip(clients, batches):
                one.send(b"".join(encode("FILE.PUT", path, "x") for path in batch))
            for one, batch in zip(clients, batches):
                for path in batch:
                    reply = one.reply()
                    expect(not isinstance(reply, Error), f"{path}: {reply}")
                count += len(batch)
    print(f"  {count} files stored, {count / (time.monotonic() - began):.0f}/s", flush=True)


def key_of(number: int) -> str:
    return f"logs/{number:08}"


def fill_bucket(cluster: Cluster, bucket: str, count: int) -> None:
    make_bucket(client(cluster.nodes[0]), bucket)
    put_files(cluster, (f"{bucket}/{key_of(number)}" for number in range(count)))


def claim_same_speed(claims: Claims, cluster: Cluster, what: str, small: str, large: str) -> None:
    """Compares two listings, whose requests take turns."""
    times: dict[str, list[float]] = {small: [], large: []}
    with claims.claim(f"{what} takes at most {SLOWDOWN_MAX} times as long as in a small bucket"):
        sizes = set()
        for target in [small, large] * LISTINGS:
            began = time.monotonic()
            status, _, body = send(cluster.nodes[0], "GET", target)
            times[target].append(1e3 * (time.monotonic() - began))
            equal(status, 200, target)
            sizes.add(body.count(b"<Key>") + body.count(b"<CommonPrefixes>"))
        equal(len(sizes), 1, "sizes of pages")
        small_ms, large_ms = statistics.median(times[small]), statistics.median(times[large])
        print(f"  {sizes.pop()} items: {large_ms:.1f} ms, {small_ms:.1f} ms if small", flush=True)
        expect(large_ms <= SLOWDOWN_MAX * small_ms, f"it takes {large_ms / small_ms:.1f} times")


def put_expiration(cluster: Cluster, expiration: dict[str, Any]) -> None:
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": expiration}
    client(cluster.nodes[0]).put_bucket_lifecycle_configuration(
        Bucket="large", LifecycleConfiguration={"Rules": [rule]}
    )


def files_left(cluster: Cluster) -> int:
    return int(fields(surely(cluster.nodes[0], "FILE.STATS"))["files"])


def entries_within(cluster: Cluster, seconds: float) -> int:
    """Returns how many entries the log of @files gets in this time."""

    def applied() -> int:
        groups = groups_of(cluster.nodes[0])
        return next(int(group["applied"]) for group in groups if group["keyspace"] == "@files")

    before = applied()
    time.sleep(seconds)
    return applied() - before


@pytest.mark.soak("large-bucket")
def test_large_bucket(claims: Claims, chosen: argparse.Namespace) -> None:
    """A million objects are listed as fast as a few, and are idle under a rule (3 min)."""
    with new_cluster(chosen, "--balance", "off", s3=True) as cluster:
        fill_bucket(cluster, "small", PAGE + 1)
        fill_bucket(cluster, "large", chosen.size)
        small = "/small?list-type=2"
        for what, query in [
            ("the first page", ""),
            ("a page in the middle", f"&start-after={key_of(chosen.size // 2)}"),
        ]:
            claim_same_speed(claims, cluster, what, small, f"/large?list-type=2{query}")
        claim_same_speed(claims, cluster, "a folder", "/small?delimiter=/", "/large?delimiter=/")
        with claims.claim(f"a rule adds at most {IDLE_PERCENT_MAX} % of a core to an idle cluster"):
            pids = [pid_of(node) for node in cluster.nodes]
            usual = percent_of_core(pids, 10)
            began = time.monotonic()
            put_expiration(cluster, {"Days": 30})
            poll(lambda: entries_within(cluster, 1) == 0, 600, "the end of the first pass")
            print(f"  the pass took {time.monotonic() - began:.0f} s", flush=True)
            idle = percent_of_core(pids, 10)
            print(f"  {idle:.1f} % of a core, and {usual:.1f} % without the rule", flush=True)
            expect(idle <= usual + IDLE_PERCENT_MAX, f"it adds {idle - usual:.1f} %")
            equal(entries_within(cluster, 11), 0, "entries of @files")
            equal(files_left(cluster), PAGE + 1 + chosen.size, "files")


@pytest.mark.soak("many-versions")
def test_many_versions(claims: Claims, chosen: argparse.Namespace) -> None:
    """A key with 100,000 versions is listed as fast as one with a few (1 min)."""
    with new_cluster(chosen, "--balance", "off", s3=True) as cluster:
        s3, middle = client(cluster.nodes[0]), ""
        for bucket, count in ("small", PAGE + 1), ("large", chosen.size // 10):
            make_bucket(s3, bucket)
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
            put_files(cluster, [f"{bucket}/a/key"] * (count // 2))
            middle = s3.put_object(Bucket=bucket, Key="a/key", Body=b"x")["VersionId"]
            put_files(cluster, [f"{bucket}/a/key"] * (count // 2) + [f"{bucket}/b"])
        for what, small, large in [
            ("the first page of versions", "versions", "versions"),
            ("a later page", "versions", f"versions&key-marker=a/key&version-id-marker={middle}"),
            ("the key's folder", "versions&delimiter=/", "versions&delimiter=/"),
            ("a page of objects", "list-type=2", "list-type=2"),
        ]:
            claim_same_speed(claims, cluster, what, f"/small?{small}", f"/large?{large}")


@pytest.mark.soak("files-expiry", build="asterias asterias-load")
def test_files_expiry(claims: Claims, chosen: argparse.Namespace) -> None:
    """Expiring a million objects hardly delays a SET (3 min)."""
    with new_cluster(chosen, "--balance", "off", s3=True) as cluster:
        fill_bucket(cluster, "large", chosen.size)
        bystander = Bystander(claims, cluster, chosen, chosen.seconds or 30)
        began = time.monotonic()
        put_expiration(cluster, {"Date": "2020-01-01"})
        bystander.claim_little_delay("lifecycle rules")
        with claims.claim("the expiry outlasts the measurement, and removes all objects"):
            expect(files_left(cluster) > 0, "it ended earlier; choose fewer --seconds")
            poll(lambda: files_left(cluster) == 0, 900, "an empty bucket")
            print(f"  {chosen.size / (time.monotonic() - began):.0f} objects/s", flush=True)
        with claims.claim(f"the emptied bucket is listed within {EMPTIED_SECONDS_MAX} s"):
            for _ in range(3):
                began = time.monotonic()
                equal(send(cluster.nodes[0], "GET", "/large?list-type=2")[0], 200, "the listing")
                seconds = time.monotonic() - began
                print(f"  {1e3 * seconds:.1f} ms", flush=True)
                expect(seconds <= EMPTIED_SECONDS_MAX, f"it takes {seconds:.1f} s")
        bystander.claim_no_election()
