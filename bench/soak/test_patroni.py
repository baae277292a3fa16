"""Two Patroni keep a PostgreSQL available, with the etcd port as their store. The primary stays
when our leader is killed. When the primary and its Patroni are killed, the lease ends, and the
standby takes over with the data."""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

import pytest
from _cluster import HOST, Cluster, free_ports
from _etcd import b64, serving
from _tap import equal, poll

PATIENCE_SECONDS = 180
USER = "postgres" if os.geteuid() == 0 else None  # PostgreSQL does not run as root
PROGRAMS = str(max(pathlib.Path("/usr/lib/postgresql").glob("*/bin")))


class Patroni:
    def __init__(self, name: str, home: str, cluster: Cluster) -> None:
        self.name, self.data = name, f"{home}/{name}"
        self.port, rest_port = free_ports(2)
        database, rest = f"{HOST}:{self.port}", f"{HOST}:{rest_port}"
        settings = {
            "scope": "soak",
            "name": name,
            "etcd3": {"hosts": ["{}:{}".format(*node.etcd) for node in cluster.nodes]},
            "restapi": {"listen": rest, "connect_address": rest},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}},
            "postgresql": {
                "listen": database,
                "connect_address": database,
                "data_dir": self.data,
                "bin_dir": PROGRAMS,
                "pgpass": f"{self.data}.pgpass",
                "parameters": {"unix_socket_directories": home},
                "pg_hba": [f"host {what} all {HOST}/32 trust" for what in ("all", "replication")],
                "authentication": {
                    "superuser": {"username": "postgres"},
                    "replication": {"username": "replicator"},
                },
            },
        }
        pathlib.Path(f"{self.data}.yml").write_text(json.dumps(settings))
        with open(f"{cluster.directory}/{name}.log", "wb") as log:
            command = ["patroni", f"{self.data}.yml"]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, user=USER, cwd=home)

    def sql(self, text: str) -> str:
        """The result, or an empty text after an error."""
        command = ["psql", "-XAtq", "-h", HOST, "-p", str(self.port), "-U", "postgres", "-c", text]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()

    def is_primary(self) -> bool:
        return self.sql("select pg_is_in_recovery()") == "f"

    def kill(self) -> None:
        if self.process.poll() is not None:
            return
        self.process.kill()
        self.process.wait()
        with contextlib.suppress(OSError):
            pid = pathlib.Path(self.data, "postmaster.pid").read_text().split()[0]
            os.kill(int(pid), signal.SIGQUIT)


def leader_key(cluster: Cluster) -> dict[str, str]:
    found = serving(cluster.running()[0].etcd).ask("kv/range", {"key": b64("/service/soak/leader")})
    key: dict[str, str] = found["kvs"][0]
    return key


@pytest.mark.soak("patroni")
@pytest.mark.cluster(etcd=True)
def test_failover(cluster: Cluster) -> None:
    """Patroni keeps its primary when our leader is killed, and fails a PostgreSQL over."""
    with contextlib.ExitStack() as ends:
        home = tempfile.mkdtemp(prefix="asterias-patroni-")
        ends.callback(shutil.rmtree, home, ignore_errors=True)
        if USER:
            shutil.chown(home, USER)

        def start(name: str) -> Patroni:
            patroni = Patroni(name, home, cluster)
            ends.callback(patroni.kill)
            return patroni

        serving(cluster.running()[0].etcd)
        first = start("first")
        poll(first.is_primary, PATIENCE_SECONDS, "the first primary")
        second = start("second")
        first.sql("create table orders as select 42 as id")
        poll(lambda: second.sql("table orders") == "42", PATIENCE_SECONDS, "the standby")

        held = leader_key(cluster)
        cluster.leader("@etcd").kill()
        routes = serving(cluster.running()[0].etcd)
        left = [int(routes.ask("lease/timetolive", {"ID": held["lease"]})["TTL"])]

        def renewals() -> int:
            left.append(int(routes.ask("lease/timetolive", {"ID": held["lease"]})["TTL"]))
            return sum(after > before for before, after in zip(left, left[1:]))

        poll(lambda: renewals() >= 3, PATIENCE_SECONDS, "renewals of the primary's lease")
        equal((leader_key(cluster), first.is_primary()), (held, True), "the primary")

        first.kill()
        poll(second.is_primary, PATIENCE_SECONDS, "the failover")
        equal(leader_key(cluster)["value"], b64("second"), "the leader of Patroni")
        equal(second.sql("insert into orders values (43); select sum(id) from orders"), "85")
    print("figure: the primary outlived our leader, and the standby took over from the primary")
