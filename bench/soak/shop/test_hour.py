"""examples/shop on a closed cluster of five under faults, and again after backup and restore."""
import contextlib
import os
import pathlib
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import _sandbox
import pytest
from _cluster import ASTERIAS, ROOT
from _shop import balanced, shop

sys.path += [str(ROOT / "bench/soak/shop"), str(ROOT / "examples/shop")]
from books import invoice  # noqa: E402
from clients import Doors  # noqa: E402
from crowd import Crowd  # noqa: E402
from furnish import Operator, find_doors  # noqa: E402
from mishaps import Mishaps  # noqa: E402
from premises import MACHINES, Premises, Use, use_of  # noqa: E402

GROWTH_MOST = 1.25  # of the last third of the run against the middle one


@contextlib.contextmanager
def opened(site: Premises, state: pathlib.Path) -> Iterator[Doors]:
    """The doors have the login of the operator."""
    nodes, profile = ["%s:%d" % node.http for node in site.nodes], site.cluster.operator.profile
    with open(state / "complaints", "ab") as complaints:
        with shop("--node", ",".join(nodes), "--profile", profile, complaints=complaints):
            doors = find_doors(Operator(ASTERIAS, nodes, profile), state)
            key = site.run("user", "key", "admin").stdout.split()
            doors.s3_key = tuple(line.partition("=")[2] for line in key)
            yield doors


def stock_up(site: Premises, doors: Doors) -> None:
    # A copy deletes WAL at a checkpoint, and few copies here live for the usual five minutes.
    site.run("sql", "set", "shop", "--parameter", "checkpoint_timeout=30s")
    site.run("file", "bucket", "create", "window")
    site.run("topic", "create", "window", "--retention-bytes", "4MiB")
    site.run("queue", "create", "window", "--max-length", 100, "--overflow", "drop-head")
    doors.redis().hset("shop:stock:tea", mapping={"bought": 10**6, "left": 10**6})


def suffer(site: Premises, crowd: Crowd, mishaps: Mishaps, minutes: float) -> list[list[Use]]:
    """Returns what the nodes have used after each mishap."""
    began, uses = time.monotonic(), []
    for mishap in mishaps:
        first = len(crowd.answers)
        what = mishap()
        site.cluster.expect_alive()
        crowd.is_served()
        site.whole()
        uses.append([use_of(node) for node in site.cluster.running()])
        minute = (time.monotonic() - began) / 60
        print(f"minute {minute:.0f}: {what}; orders paused for {crowd.longest_gap(first):.0f} s")
        print("  memory/descriptors/store+PostgreSQL:", *uses[-1], sep="  ")
        if minute >= minutes:
            break
    return uses


def check_books(site: Premises, doors: Doors, answers: list[dict[str, Any]], when: str) -> None:
    audit = balanced(doors.addresses["proxy"], answers)
    assert "table" in audit["books"]
    told = [invoice(one["order"], one["cents"]) for one in answers if one["state"] == "shipped"]
    with tempfile.TemporaryDirectory() as folder:
        site.run("file", "get", "--recursive", "shop-invoices", folder)
        assert sorted(file.read_bytes() for file in pathlib.Path(folder).iterdir()) == sorted(told)
    site.run("verify")
    print(f"figure: {when}, all books have the {audit['sales']} sales of {len(answers)} orders")


def is_flat(uses: list[list[Use]]) -> bool:
    """Replicas move, so the disks count together."""
    series: dict[str, list[float]] = {
        "MiB of memory of the first node": [use[0].memory_mib for use in uses],
        "descriptors of the first node": [use[0].descriptors for use in uses],
        "MiB of all stores": [sum(one.store_mib for one in use) for use in uses],
        "MiB of PostgreSQL's copies": [sum(one.postgres_mib for one in use) for use in uses],
    }
    growths = []
    for what, values in series.items():
        third = max(1, len(values) // 3)
        middle, last = (statistics.median(values[-n * third :][:third]) for n in (2, 1))
        print(f"figure: {what}: {middle:.0f} in the middle third, and {last:.0f} in the last")
        growths.append(last / middle)
    return max(growths) <= GROWTH_MOST


@pytest.mark.soak("shop")
@pytest.mark.namespaces
def test_shop(soak_directory: pathlib.Path) -> None:
    """The shop's books agree after an hour of faults, and after a restore.

    $MINUTES and $SEED change the run. The directory keeps the backups and the clients' errors.
    """
    minutes, seed = float(os.environ.get("MINUTES") or 60), int(os.environ.get("SEED") or 1)
    network, backups = _sandbox.Network(MACHINES), str(soak_directory / "backups")
    shutil.rmtree(backups, ignore_errors=True)
    (soak_directory / "complaints").write_text("")
    with Premises(network) as site, opened(site, soak_directory) as doors:
        stock_up(site, doors)
        with Crowd(doors) as crowd:
            crowd.is_served()
            uses = suffer(site, crowd, Mishaps(site, backups, seed), minutes)
        print(f"figure: {len(uses)} mishaps; {crowd.decorated_kib >> 10} MiB were replaced")
        stays_flat = is_flat(uses)
        check_books(site, doors, crowd.answers, "at the end")
        site.run("backup", backups)
    with Premises(network) as site:
        site.run("restore", backups)
        site.run("sql", "drop", "shop", "--yes", "--force")
        site.run("sql", "restore", "shop")
        with opened(site, soak_directory) as doors:
            check_books(site, doors, crowd.answers, "after the restore")
            with Crowd(doors, first=len(crowd.answers)) as later:
                later.is_served()
            check_books(site, doors, crowd.answers + later.answers, "after further orders")
    assert stays_flat and crowd.decorated_kib
