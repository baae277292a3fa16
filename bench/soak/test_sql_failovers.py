"""Ten failovers of a PostgreSQL server under load, on three machines that are network namespaces.
Before them, the leader of Asterias is lost on other machines than that of the primary."""
import time

import _sandbox
import pytest
from _cluster import Cluster
from _machines import lost
from _sql import Ledger, Site, ask

FAULTS = ["frozen without its node"] + ["cut off", "killed", "stopped"] * 3
PAUSE_SECONDS_MOST, BEYOND_TTL_SECONDS = 35, 30
TIMELINE = "select left(pg_walfile_name(pg_current_wal_lsn()), 8) || pg_postmaster_start_time()"


def lose_our_leader(site: Site, network: _sandbox.Network, ledger: Ledger) -> None:
    before = ask(ledger.url, TIMELINE)
    for how in "killed", "stopped", "cut off":
        node = site.whole()["synchronous"]
        for keyspace in "system", "@etcd", "@jobs", "@names":
            site.run("replica", "transfer", "--keyspace", keyspace, "--node", node.number)
        first = len(ledger.acknowledged)
        with lost(site, network, node, how):
            time.sleep(BEYOND_TTL_SECONDS)
            ledger.goes_on()
        assert ask(ledger.url, TIMELINE) == before, "the primary has changed"
        pause = ledger.pause_since(first)
        print(f"figure: our leader {how} with a standby: no failover, pause {pause:.1f} s")


@pytest.mark.soak("sql")
@pytest.mark.namespaces
def test_failovers() -> None:
    """Ten failovers of PostgreSQL lose no commit, and the loss of our leader causes none."""
    network = _sandbox.Network(3)
    site = Site(Cluster(hosts=[network.host(at) for at in range(3)], options=["--insecure"]))
    for node in site.nodes:
        node.prefix = network.prefix(node.index)
    with site:
        began = time.monotonic()
        url, pauses = site.create("shop"), []
        print(f"figure: sql create took {time.monotonic() - began:.0f} s")
        site.run("sql", "outbox", "shop", "--queue", "paid")
        with Ledger(url, 2 * [node.sql for node in site.nodes]) as ledger:
            ledger.goes_on()
            lose_our_leader(site, network, ledger)
            for how in FAULTS:
                primary = site.whole()["primary"]
                ledger.goes_on()
                first = len(ledger.acknowledged)
                with lost(site, network, primary, how):
                    ledger.goes_on()
                assert site.whole()["primary"] is not primary
                pauses.append(ledger.pause_since(first))
                print(f"figure: primary {how}: writes paused for {pauses[-1]:.1f} s")
        with site.nodes[0].resp_client() as client:
            ledger.check(client)
        again = site.json("sql", "restore", "shop", "--as", "again", "--copies", 1)["url"]
        assert ask(again, "table paid order by 1") == ask(url, "table paid order by 1")
        print(f"figure: {len(ledger.acknowledged)} commits are stored, queued once and restored")
    assert max(pauses) <= PAUSE_SECONDS_MOST
