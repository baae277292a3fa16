"""Programs that coordinate through ZooKeeper run while its leader is killed and paused. They
have a network with only loopback, so a test without that network installs Spark first."""
import contextlib
import functools
import os
import pathlib
import subprocess
import time
import urllib.request
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from _background import Child, beside, counts_until
from _cluster import HOST, Cluster, fetch_json, free_ports
from _tap import PATIENCE, poll
from _zookeeper import JAR, JAVA, OPEN, connect, hosts_of
from conda import installed_prefix
from processes import cpu_seconds, pss_mib

pytestmark = pytest.mark.cluster(zookeeper=True)
# The engine flushes about once in this many turns. In a shorter fifth of a run, the cost would
# depend on whether it has a flush, and the first one never would.
FIFTH_TURNS_LEAST = 80_000


def ensemble(cluster: Cluster) -> str:
    return str(hosts_of(*(node.zookeeper for node in cluster.nodes)))


def faults(cluster: Cluster, rounds: int) -> Iterator[None]:
    """Yields while the leader is dead or paused, and again when it is back."""
    for number in range(rounds):
        leader = cluster.leader("@zookeeper")
        leader.stop() if number % 2 else leader.kill()
        yield
        leader.carry_on() if number % 2 else cluster.revive(leader)
        yield


@pytest.mark.soak("curator", packages="test java zookeeper")
@pytest.mark.namespaces
def test_curator(cluster: Cluster, tmp_path: pathlib.Path, rounds: int = 8) -> None:
    """Curator's lock and leader latch never have two holders, and go on after each fault."""
    names = "curator-client", "curator-framework", "curator-recipes", "guava"
    jars = ":".join([JAR, *(f"/usr/share/java/{name}.jar" for name in names)])
    line = [*JAVA, "-cp", jars, str(pathlib.Path(__file__).parent / "curator/Holders.java")]
    log = tmp_path / "holders"

    def go_on() -> None:
        start = len(log.read_text())
        for what in "lock", "latch":
            poll(lambda: log.read_text().count(what, start) >= 50, PATIENCE, f"turns of the {what}")

    with log.open("w") as out, Child([*line, ensemble(cluster)], stdin=subprocess.PIPE, stdout=out):
        go_on()
        for _ in faults(cluster, rounds):
            go_on()
    assert "TWO" not in log.read_text()
    print(f"figure: {len(log.read_text().split())} turns with one holder, in {rounds} faults")


def xml(**members: Any) -> str:
    return "".join(f"<{name}>{value}</{name}>" for name, value in members.items())


def query(port: int, text: str) -> str:
    with urllib.request.urlopen(f"http://{HOST}:{port}/", text.encode(), PATIENCE) as answer:
        return str(answer.read().decode())


def surely(port: int, text: str) -> str:
    return str(poll(lambda: [query(port, text)], PATIENCE, text, OSError)[0])


@contextlib.contextmanager
def clickhouse(cluster: Cluster, folder: pathlib.Path) -> Iterator[int]:
    http, peer, native = free_ports(3)
    nodes = "".join(xml(node=xml(host=HOST, port=node.zookeeper[1])) for node in cluster.nodes)
    user = xml(password="", networks=xml(ip=HOST), profile="default", quota="default")
    settings = xml(listen_host=HOST, http_port=http, tcp_port=native, path=f"{folder}/")
    settings += xml(interserver_http_host=HOST, interserver_http_port=peer, mark_cache_size=1 << 26)
    settings += xml(users=xml(default=user), profiles=xml(default=""), quotas=xml(default=""))
    settings += xml(zookeeper=nodes + xml(session_timeout_ms=6000, operation_timeout_ms=3000))
    settings += xml(logger=xml(log=folder / "log", level="information"), timezone="UTC")
    folder.mkdir()
    (folder / "config.xml").write_text(xml(yandex=settings))
    with Child(["/usr/sbin/clickhouse-server", f"--config-file={folder}/config.xml"], cwd=folder):
        engine = f"ReplicatedMergeTree('/clickhouse/t', '{folder.name}') ORDER BY n"
        surely(http, f"CREATE TABLE IF NOT EXISTS t (n UInt64) ENGINE = {engine}")
        yield http


@pytest.mark.soak("clickhouse", packages="test clickhouse")
@pytest.mark.namespaces
def test_clickhouse(cluster: Cluster, tmp_path: pathlib.Path, rounds: int = 4) -> None:
    """Two ClickHouse servers keep a replicated table equal, with each acknowledged row once."""
    with clickhouse(cluster, tmp_path / "a") as first, clickhouse(cluster, tmp_path / "b") as other:
        rows: list[str] = []

        def insert(stop: Any) -> None:
            for n in counts_until(stop):
                surely([first, other][n % 2], f"INSERT INTO t VALUES ({n})")
                rows.append(str(n))

        with beside(insert):
            for _ in faults(cluster, rounds):
                wanted = len(rows) + 30
                poll(lambda: len(rows) >= wanted, PATIENCE, "further rows")
        for port in first, other:
            read = functools.partial(surely, port, "SELECT n FROM t ORDER BY n")
            poll(lambda: read().split() == rows, PATIENCE, "all rows")
    print(f"figure: both servers have the same {len(rows)} rows after {rounds} faults")


@pytest.mark.soak("spark_standby", packages="test")
def test_spark_is_installed() -> None:
    """Spark's standby master takes over, with the worker that the first master had."""
    spark_jars()


def spark_jars() -> pathlib.Path:
    home = installed_prefix("spark_standby", "--no-deps pyspark=4", "spark-class")
    return pathlib.Path(next(home.glob("**/pyspark/jars")))


@pytest.mark.soak("spark_standby", packages="test")
@pytest.mark.namespaces
def test_spark_standby(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    """Spark's standby master takes over, with the worker that the first master had."""
    java = [*JAVA, "-cp", f"{spark_jars()}/*", "-Dspark.deploy.recoveryMode=ZOOKEEPER"]
    java += [f"-Dspark.deploy.zookeeper.url={ensemble(cluster)}"]
    java += ["-Dspark.master.rest.enabled=false"]
    variables = os.environ | {"SPARK_LOCAL_IP": HOST, "SPARK_HOME": str(tmp_path)}
    ports = free_ports(6)[::2]

    def start(role: str, port: int, *more: str) -> Child:
        line = [*java, f"org.apache.spark.deploy.{role}", "--host", HOST, "--port", str(port)]
        line += ["--webui-port", str(port + 1), *more]
        return Child(line, env=variables, stderr=subprocess.DEVNULL)

    def expect(port: int, *wanted: object) -> None:
        def is_so() -> bool:
            page = fetch_json((HOST, port + 1), "/json/", 5) or {}
            return (page.get("status"), page.get("aliveworkers")) == wanted

        poll(is_so, PATIENCE, f"a master that is {wanted}")

    with start("master.Master", ports[0]) as first:
        expect(ports[0], "ALIVE", 0)
        masters = f"spark://{HOST}:{ports[0]},{HOST}:{ports[1]}"
        with start("master.Master", ports[1]), start("worker.Worker", ports[2], masters):
            expect(ports[0], "ALIVE", 1)
            expect(ports[1], "STANDBY", 0)
            first.kill()
            cluster.leader("@zookeeper").kill()
            expect(ports[1], "ALIVE", 1)


@pytest.mark.soak("zookeeper-ageing")
@pytest.mark.parametrize("waiting", [5, 200])
def test_ageing(cluster: Cluster, waiting: int, seconds: int = 300) -> None:
    """The last fifth of the turns of a lock costs at most 1.5 times as much as the first."""
    pids, costs, held = [node.process.pid for node in cluster.nodes if node.process], [], []
    with connect(cluster.nodes[0].zookeeper) as client:
        client.create("/lock")
        for _ in range(5):
            before, end, turns = cpu_seconds(pids), time.monotonic() + seconds / 5, 0
            while time.monotonic() < end or turns < FIFTH_TURNS_LEAST:
                joins = [("create", f"/lock/{uuid.uuid4()}", b"", OPEN, 3) for _ in range(20)]
                held += [path for path, in client.pipeline(joins)]
                client.pipeline([("delete", path, -1) for path in held[:-waiting]])
                del held[:-waiting]
                assert len(client.ask("children", "/lock", False)[0]) == len(held)
                turns += len(joins)
            costs.append(round((cpu_seconds(pids) - before) * 1e6 / turns))
    print(f"figure: {costs} us of CPU for a turn with {waiting} waiters, {pss_mib(pids):.0f} MiB")
    assert costs[-1] <= 1.5 * costs[0]
