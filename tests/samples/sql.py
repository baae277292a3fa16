"""PostgreSQL, through the SQL port."""
from typing import Any

import psycopg2
import pytest
from _cli import asterias, told
from _cluster import Cluster, Node
from _sql import at
from _tap import PATIENCE, poll

from samples.coordination import Etcd
from samples.sample import Sample, patiently


class Postgres(Sample):
    url = ""  # of the server that was prepared last, for the samples at other nodes and sites

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.link: Any = None

    def connect(self) -> Any:
        link = psycopg2.connect(self.url, hostaddr=self.node.host, **at(self.node.sql))
        self.closing.callback(link.close)
        return link

    def ask(self, text: str, *values: str) -> list[Any]:
        if not self.link or self.link.closed:
            self.link = self.connect()
        with self.link, self.link.cursor() as cursor:
            cursor.execute(text, values)
            return [row[0] for row in cursor] if cursor.description else []

    def server(self) -> Any:
        return told(self.node, "sql", "list")["servers"][0]

    def await_all_copies(self) -> Any:
        """Returns the primary."""

        def primary() -> Any:
            server = self.server()
            roles = sorted(copy["role"] for copy in server["copies"])
            is_whole = roles == ["primary", *(server["settings"]["copies"] - 1) * ["synchronous"]]
            return is_whole and next(c for c in server["copies"] if c["role"] == "primary")

        return poll(primary, 2 * PATIENCE, "all copies")

    def prepare(self) -> None:
        Postgres.url = told(self.node, "sql", "create", "shop")["url"]
        patiently(lambda: self.ask("create table if not exists items (item text)"))
        self.await_all_copies()

    def write(self, item: str) -> None:
        self.ask("insert into items values (%s)", item)

    def read(self) -> set[str]:
        return set(self.ask("table items"))

    def leader_key(self) -> Any:
        """Its value, and the revision that has created it."""
        etcd = Etcd(self.cluster, self.node)
        with etcd.closing:
            keys = patiently(lambda: list(etcd.client.get_all()))
        return [(value, key.create_revision) for value, key in keys if key.key.endswith(b"/leader")]

    def hold(self, seconds: int) -> None:
        self.leader = poll(self.leader_key, PATIENCE, "the leader key")
        self.open = patiently(self.connect)
        self.open.cursor().execute("insert into items values ('open')")

    def renew(self) -> None:
        assert self.leader_key() == self.leader

    # Patroni restarts a primary that has not reached the cluster for some seconds.
    def finish(self) -> None:
        self.open.close()
        self.await_all_copies()
        self.renew()

    def expect_aborted(self) -> None:
        with pytest.raises(psycopg2.Error):
            self.open.commit()

    def remove(self) -> None:
        asterias(self.node, "sql", "drop", "shop", "--yes", "--force")

    def reopen(self) -> None:
        """A restore leaves the server to the operator if the backup is of the same cluster."""
        if "created" not in self.server()["settings"]:
            self.remove()
            asterias(self.node, "sql", "restore", "shop")
