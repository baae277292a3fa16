#!/usr/bin/python3
"""A cluster of the last release runs PostgreSQL, and is upgraded one node at a time while clients
commit through all SQL ports. No commit and no row of the outbox is lost.

    sql_upgrade.py EARLIER_PROGRAM
"""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))
from _cluster import ASTERIAS, Cluster, run  # noqa: E402
from _sql import PATIENCE, Ledger, Site  # noqa: E402


def create_with(program: str, site: Site) -> str:
    """The command line brings the keeper of PostgreSQL, so it has to be the earlier one, too."""
    at = ("--node-address", "%s:%d" % site.nodes[0].http, "--profile", "none", "--json")
    for words in ("create", "shop"), ("outbox", "shop", "--queue", "paid"):
        done = run("sql", *words, *at, program=program, timeout=2 * PATIENCE)
        assert done.returncode == 0, done.stderr
        if words[0] == "create":
            url: str = json.loads(done.stdout)["url"]
    return url


def main(earlier: str) -> None:
    site = Site(Cluster())
    for node in site.nodes:
        node.program = earlier
    with site:
        url = create_with(earlier, site)
        with Ledger(url, [node.sql for node in site.nodes]) as ledger:
            for node in site.nodes:
                site.whole()
                ledger.goes_on()
                assert node.terminate(PATIENCE) == 0
                node.program = ASTERIAS
                node.start()
                site.cluster.wait_ready(PATIENCE)
            site.whole()
            site.run("upgrade", "finalize")
            site.run("sql", "restart", "shop")
            ledger.goes_on()
        with site.nodes[0].resp_client(PATIENCE) as client:
            ledger.check(client)
    pause = ledger.pause_since(1)
    print(f"figure: {len(ledger.acknowledged)} commits of PostgreSQL, longest pause {pause:.1f} s")


if __name__ == "__main__":
    main(sys.argv[1])
