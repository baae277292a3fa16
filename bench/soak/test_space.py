"""Checks of the space that data takes: small hashes, a large one that is deleted, a cache."""
import argparse
import concurrent.futures
import os
import time

import pytest
from _cluster import Cluster, kill_together, run
from _resp import Resp, encode
from _tap import equal, expect, poll
from soak.claims import Claims
from processes import pss_mib
from soak.nodes import fill, largest_engine, new_cluster, order, scan
from soak.watch import Client
from systems import Redis

USER = (
    "HSET user:{n} name user{n} mail u{r%1000003}@example.org visits {r%997} token t{r} plan free"
)
CACHED_BYTES = 1000  # of a key and its value
PIPELINE = 200


def restart(cluster: Cluster) -> None:
    """A node that is stopped in order writes what its engine has in memory to files."""
    for node in cluster.nodes:
        node.terminate(60)
    start_again(cluster)


def start_again(cluster: Cluster) -> None:
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(60)


def in_redis(directory: str, chosen: argparse.Namespace) -> tuple[int, float]:
    """The bytes of the RDB file and the MiB of memory that the hashes take in Redis."""
    redis = Redis(directory, 0, None, "no")
    try:
        redis.start()
        with Resp(("127.0.0.1", redis.ports[0]), 120) as client:
            client.call("CONFIG", "SET", "appendonly", "no")
            fill(redis, chosen, chosen.size, "--commands", USER)
            client.call("SAVE")
        return os.path.getsize(f"{directory}/n0/dump.rdb"), pss_mib(redis.pids())
    finally:
        redis.stop()


@pytest.mark.soak("small-hashes", build="asterias asterias-load")
def test_small_hashes(claims: Claims, chosen: argparse.Namespace) -> None:
    """A million small hashes take at most about twice the disk that Redis needs (1 min)."""
    what = "the engine grows by at most twice Redis' RDB file and 100 bytes for each hash"
    with new_cluster(chosen) as cluster, claims.claim(what):
        empty = largest_engine(cluster)
        fill(cluster, chosen, chosen.size, "--commands", USER)
        rdb, redis_memory = in_redis(cluster.directory + "/redis", chosen)
        memory = max(pss_mib([node.process.pid]) for node in cluster.nodes)
        restart(cluster)
        files, most = largest_engine(cluster) - empty, 2 * rdb + 100 * chosen.size
        print(f"  engine: {files / 1e6:.1f} MB more than the {empty / 1e6:.1f} MB of an empty one")
        print(f"  Redis' RDB file: {rdb / 1e6:.1f} MB")
        print(f"  memory (PSS): a node {memory:.0f} MiB, Redis {redis_memory:.0f} MiB")
        expect(files <= most, f"{files / 1e6:.1f} MB, and {most / 1e6:.1f} MB are allowed")


def delete_hash(cluster: Cluster, chosen: argparse.Namespace, kill: bool) -> None:
    empty = largest_engine(cluster)
    fill(cluster, chosen, chosen.size, "--commands", "HSET large field{n} {r}")
    restart(cluster)
    taken = largest_engine(cluster) - empty
    seconds, deleted = Client(cluster.leader().resp).call("DEL", "large")
    begin = time.monotonic()
    equal(deleted, 1, "DEL")
    if kill:
        time.sleep(0.2)  # the nodes begin to delete the fields
        kill_together(cluster.nodes)
        start_again(cluster)
    try:
        seconds_left = begin + 60 - time.monotonic()
        poll(lambda: largest_engine(cluster) - empty <= taken / 20, round(seconds_left), "95 %")
    finally:
        print(
            f"  DEL took {seconds * 1e3:.0f} ms; after {time.monotonic() - begin:.0f} s"
            f" {(largest_engine(cluster) - empty) / 1e6:.1f} of {taken / 1e6:.1f} MB are left"
        )
    with cluster.leader().resp_client() as client:
        equal(client.call("HSET", "large", "field0", "new"), 1, "HSET under the same name")
        equal(client.call("HGETALL", "large"), [b"field0", b"new"], "the new hash")


@pytest.mark.soak("deleted-hash", build="asterias asterias-load")
def test_deleted_hash(claims: Claims, chosen: argparse.Namespace) -> None:
    """A deleted hash of a million fields frees its space, also after kill -9 (3 min)."""
    for kill in (False, True):
        what = "a deleted hash gives its space back within a minute"
        with new_cluster(chosen) as cluster, claims.claim(what + kill * ", over kill -9"):
            delete_hash(cluster, chosen, kill)


def write_cache(client: Resp, keys: range) -> list[object]:
    """Writes the keys in their order; returns the replies that were not OK."""
    value, refused = os.urandom(CACHED_BYTES - 10), []
    for at in range(0, len(keys), PIPELINE):
        part = keys[at : at + PIPELINE]
        client.send(b"".join(encode("SET", f"{key:010}", value) for key in part))
        refused += [reply for reply in [client.reply() for _ in part] if reply != "OK"]
    return refused


@pytest.mark.soak("eviction")
def test_eviction(claims: Claims, chosen: argparse.Namespace) -> None:
    """A cache keeps its limit of 250 MB under 750 MB of writes and three leaders (1 min)."""
    fit = chosen.size // 4
    with new_cluster(chosen) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        gateway, heir = cluster.followers()
        words = ["--bytes-max", fit * CACHED_BYTES, "--evict"]
        told = run("keyspace", "set", "default", *words, "--node", "{}:{}".format(*gateway.http))
        equal(told.returncode, 0, told.stderr)
        client, begin = Client(gateway.resp), time.monotonic()
        sizes: list[list[object]] = [[]]  # under each leader
        changes = [(1.5, lambda: order(cluster, "transfer", heir)), (2.2, heir.kill)]
        writing = pool.submit(write_cache, gateway.resp_client(60), range(3 * fit))
        while concurrent.futures.wait([writing], 0.05).not_done:
            sizes[-1].append(client.call("DBSIZE")[1])
            if changes and client.call("EXISTS", f"{int(changes[0][0] * fit):010}")[1] == 1:
                changes.pop(0)[1]()
                sizes.append([])
        rate = 3 * fit / (time.monotonic() - begin)
        print(f"  limit {fit * CACHED_BYTES / 1e6:.0f} MB, {rate:.0f} keys/s written")
        with claims.claim("no write is refused while the lead is handed over and a leader killed"):
            equal(writing.result(), [], "refused")
            expect(not changes, "the writes ended before the leader changed: raise --size")
        with claims.claim("the keyspace never exceeds its limit by more than 10 %"):
            peaks = [max([0, *(n for n in seen if isinstance(n, int))]) / fit for seen in sizes]
            peak, shown = max(peaks), ", ".join(f"{share:.0%}" for share in peaks)
            print(f"  at most {shown} of the limit under each leader, by DBSIZE")
            expect(peak <= 1.1, f"it reached {peak:.0%}")
        time.sleep(3)  # the last deletions
        kept = {int(key) for key in scan(client)}
        with claims.claim("it ends within 10 % of its limit"):
            print(f"  at the end {len(kept) / fit:.0%} of the limit, by SCAN")
            expect(0.9 <= len(kept) / fit <= 1.1, f"{len(kept)} keys, and {fit} fit")
        with claims.claim("the newest keys are kept, for 80 % of the limit"):
            newest = 3 * fit - 1 - max(set(range(3 * fit)) - kept)
            print(f"  the newest keys without a gap take {newest / fit:.0%} of the limit")
            expect(newest >= 0.8 * fit, f"only the newest {newest} keys are all there")
