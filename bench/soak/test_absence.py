"""A node with a nearly full disk misses a part of a topic, and catches up."""
import time
from typing import cast

import pytest
from _cluster import Cluster, Node, run
from _kafka import Wire
from _packs import hand_over
from _sandbox import Volume
from _tap import PATIENCE, poll
from _usage import MIB
from bulk import Address, Producers
from soak.nodes import groups_of, peak_mib, pid_of

FULL_SHARE = 0.8
RECEIVED_SHARE_MAX = 1.3
SLOWER_MAX = 1.5  # with ten times the data


def produce(cluster: Cluster, mib: int) -> float:
    """Returns the MiB that were stored."""
    hand_over(cluster, "@topics.", cluster.nodes[0])
    producers = Producers(cast(Address, cluster.nodes[0].kafka), "first")
    producers.write(mib)
    return producers.mib()


def await_applied(node: Node, leader: Node) -> None:
    commits = {group["keyspace"]: group["commit"] for group in groups_of(leader)}

    def has_all() -> bool:
        groups = (node.status() or {}).get("groups", [])
        applied = {group["keyspace"]: group["applied"] for group in groups}
        return all(applied.get(name, 0) >= commit for name, commit in commits.items())

    poll(has_all, 10 * PATIENCE, "a node that has caught up")


def catch_up(held_mib: int, missed_mib: int) -> float:
    """Returns the seconds from the start of the node until it has applied everything."""
    cluster = Cluster(kafka=True, options=["--balance", "off", "--command-timeout", "30s"])
    first, _, away = cluster.nodes
    # A tenth of a small disk is the reserve, so another tenth must hold what the node has missed.
    disk_mib = max(14 * missed_mib, round(held_mib / FULL_SHARE) + 1024)
    volume = Volume(away.data, disk_mib)
    cluster.when_ended.append(volume.end)
    away.log_to = away.log_path()
    away.data += "/data"
    with cluster:
        with Wire(first) as wire:
            wire.create(1, name="first")
        held = produce(cluster, held_mib)
        await_applied(away, first)
        away.terminate(PATIENCE)
        volume.fill(round((1 - FULL_SHARE) * disk_mib * MIB))
        missed = produce(cluster, missed_mib)

        begin = time.monotonic()
        away.start()
        poll(away.status, PATIENCE, "a started node")
        started = time.monotonic() - begin
        await_applied(away, first)
        seconds = time.monotonic() - begin
        received = away.metric("asterias_rpc_received_bytes_total") / MIB
        print(
            f"holds {held:.0f} MiB, missed {missed:.0f} MiB, received {received:.0f} MiB;",
            f"started after {started:.1f} s, caught up after {seconds:.1f} s,",
            f"with a peak of {peak_mib(pid_of(away)):.0f} MiB",
        )
        assert received <= RECEIVED_SHARE_MAX * missed

        begin = time.monotonic()
        door = "{}:{}".format(*first.http)
        run("verify", "--rate", "0", "--node", door, timeout=10 * PATIENCE, code=0)
        print(f"  compared at {(held + missed) / (time.monotonic() - begin):.0f} MiB/s")
    return seconds


@pytest.mark.namespaces
@pytest.mark.soak("absence")
def test_absence(mib: int = 8192, missed: int = 500) -> None:
    """A node that missed 500 MiB receives that much, as fast with 8 GiB as with a tenth of that."""
    small = catch_up(mib // 10, missed)
    assert catch_up(mib, missed) <= SLOWER_MAX * small
