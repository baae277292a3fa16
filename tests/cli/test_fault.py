"""`asterias fault` breaks the cluster of `asterias dev`, and `dev --regions` gives it distances."""
import contextlib
import dataclasses
import json
import os
import pathlib
import statistics
import time
from collections.abc import Iterator
from typing import Any

import pytest
from _cli import DONE, REFUSED, UNREACHABLE, USAGE, Background, assert_ended, port_flags
from _cluster import HOST, Cluster, fetch, free_ports, run
from _resp import Error, Resp
from _tap import PATIENCE, poll


@dataclasses.dataclass
class Dev:
    port: int
    nodes: list[dict[str, Any]]

    def tries(self, *words: object) -> Any:
        return run("fault", *words, "--dashboard-port", self.port)

    def fault(self, *words: object) -> Any:
        done = self.tries(*words, "--json")
        assert done.returncode == DONE, done
        return json.loads(done.stdout)

    def address(self, node: int, door: str) -> tuple[str, int]:
        return HOST, int(self.nodes[node - 1][door].split(":")[1])

    def call(self, node: int, *words: object) -> Any:
        with Resp(self.address(node, "redis"), PATIENCE) as client:
            return client.call(*words)

    def error_of(self, node: int, *words: object) -> str:
        try:
            self.call(node, *words)
        except (Error, OSError) as error:
            return repr(error)
        return ""

    def why(self, node: int) -> str:
        return str(run("why", "--json", "--node", self.nodes[node - 1]["http"]).stdout)


@contextlib.contextmanager
def started(data: pathlib.Path, nodes: int, *more: object) -> Iterator[Dev]:
    (port,) = free_ports(1)
    flags = [*port_flags(nodes)[0], f"--dashboard-port={port}", f"--data={data}", "--json"]
    with Background("dev", *flags, *more, stderr=None) as process:
        yield Dev(port, process.next_json()["nodes"])
    assert process.returncode == DONE


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    """Nodes 1 and 3 are in eu-west, and node 2 is in us."""
    words = ["--nodes=3", "--shards=2", "--regions=eu-west,us", "--distances=us-eu-west=4ms"]
    with started(tmp_path_factory.mktemp("dev"), 3, *words) as dev:
        yield dev


@pytest.fixture
def dev(shared: Dev) -> Iterator[Dev]:
    yield shared
    assert shared.fault("heal")["faults"] == []


def test_a_region_that_is_cut_off_serves_again_when_heal_returns(dev: Dev) -> None:
    assert dev.fault("cut", "us")["cuts"] == [[1, 2], [2, 3]]
    poll(lambda: not dev.error_of(1, "SET", "cut", "yes"), PATIENCE, "a write of the majority")
    with Resp(dev.address(2, "redis"), 0.3) as client, pytest.raises((Error, OSError)):
        client.call("GET", "cut")
    dev.fault("heal", "us")
    assert dev.call(2, "GET", "cut") == b"yes"
    assert dev.call(2, "KEYS", "asterias-checker-*") == []


def test_a_region_is_killed_and_frozen_at_once_and_heal_brings_it_back(dev: Dev) -> None:
    dev.call(1, "SET", "killed", "yes")
    assert dev.fault("kill", "eu-west")["done"] == "You killed the region eu-west (SIGKILL)"
    assert not any(os.path.exists(f"/proc/{dev.nodes[i]['pid']}") for i in (0, 2))
    assert_ended(dev.tries("freeze", 1), REFUSED, "node 1 is not running")
    dev.fault("freeze", "all")
    assert "T (stopped)" in pathlib.Path(f"/proc/{dev.nodes[1]['pid']}/status").read_text()
    assert dev.tries("list").stdout == "down       node 1\nfreeze     node 2\ndown       node 3\n"
    dev.fault("heal")
    assert [dev.call(node, "GET", "killed") for node in (1, 2, 3)] == 3 * [b"yes"]


def test_large_values_cross_links_that_are_delayed_and_throttled(dev: Dev) -> None:
    dev.fault("delay", "all", "20ms")
    faults = dev.fault("throttle", 1, "20MiB", "--to", "us")["faults"]
    assert {"fault": "throttle", "node": 1, "other": 2, "value": "20MiB/s"} in faults
    assert [each["fault"] for each in faults].count("delay") == 3
    for node in (1, 2, 3):
        value = os.urandom(2 << 20)
        dev.call(node, "SET", "large", value)
        assert dev.call(node % 3 + 1, "GET", "large") == value
    assert len(dev.fault("heal", 1, "--to", 2)["faults"]) == 2


def test_a_shifted_clock_is_in_force_at_once_and_is_reported(dev: Dev) -> None:
    dev.fault("clock", 2, "-48h")
    dev.fault("clock", 3, "48h")
    days = [round((int(dev.call(node, "TIME")[0]) - time.time()) / 86400) for node in (1, 2, 3)]
    assert days == [0, -2, 2]
    poll(lambda: "clock-skew" in dev.why(1), PATIENCE, "the finding")


def test_a_slow_disk_is_reported(dev: Dev) -> None:
    dev.fault("slow-disk", 2, "1100ms")
    poll(lambda: dev.call(1, "INCR", "slow") and "disk-slow" in dev.why(2), PATIENCE, "the finding")


def test_a_full_disk_refuses_writes_until_it_is_healed(dev: Dev) -> None:
    dev.call(1, "SET", "kept", "yes")
    dev.fault("fill-disk", "all")
    assert "disk" in poll(lambda: dev.error_of(1, "INCR", "full"), PATIENCE, "a refusal")
    assert "disk-full" in dev.why(1) and dev.call(1, "GET", "kept") == b"yes"
    dev.fault("heal")
    poll(lambda: not dev.error_of(1, "INCR", "full"), PATIENCE, "a write")


def test_a_wrong_fault_is_refused_with_the_way_out(dev: Dev) -> None:
    for line, text in {
        "cut 4": "one of 1, 2, 3, eu-west, us, all, not '4'",
        "cut 1,asia": "not 'asia'",
        "cut 1 --to 1": "must be different nodes",
        "delay 1 100": "such as 100ms",
        "delay 1 -1s": "from 0 to 1min",
        "throttle 1 0": "from 1KiB",
        "clock 1 99999999d": "up to 3650d",
        "slow-disk 1": "required",
    }.items():
        assert_ended(dev.tries(*line.split()), USAGE, text)
    assert dev.fault("list")["faults"] == []
    assert json.loads(fetch((HOST, dev.port), "/v1/dev"))["nodes"][1]["region"] == "us"
    for port in (free_ports(1)[0], dev.address(1, "http")[1]):
        assert_ended(Dev(port, []).tries("cut", 1), UNREACHABLE, "Only a cluster of asterias dev")


def test_a_running_cluster_cannot_be_given_a_file_of_faults(dev: Dev) -> None:
    done = run("config", "set", "cut-links-file", "faults", "--node-address", dev.nodes[0]["http"])
    assert_ended(done, USAGE, "a setting of one machine")


def test_wrong_regions_are_refused_before_anything_starts(tmp_path: pathlib.Path) -> None:
    for line, text in {
        "--regions eu,1": "'1' cannot name a region",
        "--regions eu,all": "'all' cannot name a region",
        "--regions eU": "lower-case letters",
        "--regions eu,eu": "more than once",
        "--regions a,b,c,d,e,f": "at most 5",
        "--regions eu,us --nodes 1": "Raise --nodes to at least 2",
        "--regions eu,us --distances eu-asia=1ms": "Join two of eu, us",
        "--regions eu,us --distances eu-us=30": "as in eu-us=30ms",
        "--regions eu,us --distances eu-us=1ms,us-eu=2ms": "more than once",
        "--distances eu-us=1ms": "--regions",
    }.items():
        assert_ended(run("dev", "--data", tmp_path / "data", *line.split()), USAGE, text)
    assert not (tmp_path / "data").exists()


def test_each_region_gets_three_nodes_and_keeps_them(tmp_path: pathlib.Path) -> None:
    words = ["--regions=eu,us,asia", "--distances=eu-us=2ms,eu-asia=2ms,us-asia=2ms"]
    with started(tmp_path, 9, *words) as dev:
        regions = [(node["node"], node["region"]) for node in dev.nodes]
        assert regions == list(enumerate(3 * ["eu", "us", "asia"], 1))
        assert dev.call(9, "SET", "far", "yes") == "OK"
    again = run("dev", "--data", tmp_path, "--nodes=9", *port_flags(9)[0])
    assert_ended(again, REFUSED, "created with --nodes 9 --regions eu,us,asia")


@pytest.mark.soak("distances")
def test_a_write_at_the_leader_takes_one_round_trip(start_cluster: Any) -> None:
    """A write costs the round trip that its links were given."""
    cluster = Cluster()
    cluster.set_distances(lambda a, b: 0)
    start_cluster(cluster)
    for round_trip_ms in (30, 100):
        cluster.set_distances(lambda a, b: round_trip_ms)
        times = []
        with cluster.leader().resp_client() as client:
            for _ in range(20):
                begun = time.monotonic()
                client.call("INCR", "far")
                times.append(1000 * (time.monotonic() - begun))
        print(f"round trip {round_trip_ms} ms: a write takes {statistics.median(times):.1f} ms")
        assert round_trip_ms <= statistics.median(times) < 1.5 * round_trip_ms
