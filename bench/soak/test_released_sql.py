"""A cluster of each release is upgraded, and then runs a PostgreSQL that loses its primary."""
import pathlib

import pytest
from _released import RELEASES, Released, content, differences
from _sql import Ledger, Site


@pytest.mark.soak("released_sql")
@pytest.mark.parametrize("archive, name", RELEASES)
def test_release(archive: pathlib.Path, name: str) -> None:
    """A cluster of each release is upgraded, runs PostgreSQL, and keeps its old keys."""
    with Site(Released(archive, name)) as site:
        site.cluster.finalize()
        url = site.create("shop")
        site.run("sql", "outbox", "shop", "--queue", "paid")
        primary = site.whole()["primary"]
        with Ledger(url, [node.sql for node in site.nodes]) as ledger:
            ledger.goes_on()
            primary.kill()
            primary.start()
            ledger.goes_on()
        site.cluster.wait_ready()
        with primary.resp_client(60) as client:
            ledger.check(client)
        wrong = differences(primary, content(archive, name))
        assert not wrong, wrong[:5]
    print(f"figure: {archive.name}: {len(ledger.acknowledged)} commits and all old keys are there")
