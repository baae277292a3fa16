"""A restore or a recovery ends etcd's leases, and tells clients whose revision is gone."""
import itertools
import re

import pytest
from _cli import asterias
from _clock import WallClock
from _cluster import kill_together, run
from _etcd import ALL_KEYS, WITH_PORT, Refused, Routes, b64, serving
from _locks import lease
from _tap import PATIENCE, poll

pytestmark = pytest.mark.cluster(nodes=1, **WITH_PORT)


def leased_key(routes):
    granted = routes.ask("lease/grant", {"TTL": 600})["ID"]
    routes.put("leased", lease=granted)
    return granted


def time_left(routes, granted):
    return int(routes.ask("lease/keepalive", {"ID": granted})["result"].get("TTL", 0))


def assert_has_ended(routes, granted):
    poll(lambda: "leased" not in serving(routes.address).keys(), PATIENCE, "the end of the lease")
    assert time_left(routes, granted) == 0
    assert "leases" not in routes.ask("lease/leases")


def assert_is_told(routes, seen):
    """A client has seen this revision, and comes back when more was written than it has missed."""
    assert min(routes.put("c") for _ in range(10)) > seen
    stream = routes.create_watch(ALL_KEYS | {"start_revision": seen + 1})
    assert int(stream.next().get("compact_revision", 0)) > seen
    assert stream.response.read() == b"", "Patroni notices only the end of the response"
    with pytest.raises(Refused, match="compacted"):
        routes.keys(revision=seen)
    listed = int(routes.ask("kv/range", ALL_KEYS)["header"]["revision"])
    stream = routes.watch({"create_request": ALL_KEYS | {"start_revision": listed + 1}})
    assert routes.put("c") == listed + 1 and stream.next()["created"]
    assert len(stream.events_until(listed + 1)) == 1


@pytest.fixture
def saved(cluster, tmp_path):
    """The port, a lease that its backup has, and a revision from after the backup."""
    routes = serving(cluster.nodes[0].etcd)
    for key, value in itertools.product("ab", "12"):
        routes.put(key, value)
    granted = leased_key(routes)
    asterias(cluster.nodes[0], "backup", tmp_path / "b")
    return routes, granted, max(routes.put("lost") for _ in range(3))


def test_a_restore_ends_the_leases_and_keeps_the_other_keys(start_cluster, tmp_path, request):
    other = start_cluster(nodes=1, **WITH_PORT).nodes[0]
    assert Routes(other.etcd).ask("cluster/member/list")["members"]  # so its era is the earlier one
    _, granted, _ = request.getfixturevalue("saved")
    asterias(other, "restore", tmp_path / "b")
    restored = serving(other.etcd)
    with pytest.raises(Refused, match="lease not found"):
        restored.ask("lock/lock", {"name": b64("job"), "lease": granted})
    assert_has_ended(restored, granted)
    assert restored.keys() == {"a": "2", "b": "2"}
    first = restored.ask("kv/range", {"key": b64("a")})["kvs"][0]
    assert (first["create_revision"], first["mod_revision"], first["version"]) == ("2", "3", "2")
    kept = str(len("a2b2") + 2 * len("leased"))  # the revoke is behind the compaction
    poll(lambda: restored.ask("maintenance/status")["dbSize"] == kept, PATIENCE, "the sweep")


def test_each_restore_jumps_over_the_revisions_that_clients_have_seen(cluster, saved, tmp_path):
    routes, granted, seen = saved
    refused = run("restore", tmp_path / "b", "--node", cluster.endpoints())
    assert refused.returncode == 5 and "@etcd is in use" in refused.stderr
    for _ in range(2):
        stream = routes.watch({"create_request": {"key": b64("c")}})
        assert stream.next()["created"] and stream.events_until(seen := routes.put("c"))
        cluster.keyspace("drop", "@etcd", "--force")
        assert stream.next()["canceled"]
        early = routes.create_watch(ALL_KEYS | {"start_revision": seen + 1})
        asterias(cluster.nodes[0], "restore", tmp_path / "b")
        assert int(routes.ask("kv/range", ALL_KEYS)["header"]["revision"]) > seen
        assert early.next().get("canceled")
        assert_has_ended(routes, granted)
        assert_is_told(routes, seen)


def test_a_restore_passes_the_earlier_restore_of_an_older_backup(cluster, saved, tmp_path):
    node, (_, _, seen), clock = cluster.nodes[0], saved, WallClock(tmp_path)
    node.kill()
    node.prefix = clock.prefix()
    cluster.revive(node)

    def on_day(day, *words):
        clock.set(2_000_000_000 + day * 86_400)
        asterias(node, *words)

    on_day(0, "backup", tmp_path / "older")
    on_day(5, "backup", tmp_path / "newer")
    routes = serving(node.etcd)
    for day, backup in (6, "older"), (7, "newer"):
        cluster.keyspace("drop", "@etcd", "--force")
        on_day(day, "restore", tmp_path / backup, "--keyspace", "@etcd")
        before, seen = seen, int(routes.ask("kv/range", ALL_KEYS)["header"]["revision"])
        assert seen > before


def test_the_restore_of_another_keyspace_revokes_the_leases(cluster, saved, tmp_path):
    node, (routes, granted, seen) = cluster.nodes[0], saved
    stream = routes.create_watch(ALL_KEYS)
    lease(node)
    asterias(node, "restore", tmp_path / "b", "--keyspace", "default", "--as", "copy")
    assert time_left(routes, granted) == 600
    asterias(node, "restore", tmp_path / "b", "--keyspace", "default")
    assert_has_ended(routes, granted)
    deletion = {"type": "DELETE", "kv": {"key": b64("leased"), "mod_revision": str(seen + 1)}}
    assert stream.events_until(seen + 1) == [deletion]


@pytest.mark.cluster(**WITH_PORT)
def test_a_recovery_ends_the_leases_and_jumps_over_the_writes_that_it_loses(cluster):
    *lost, survivor = cluster.nodes
    routes = serving(lost[0].etcd)
    routes.put("kept")
    granted = leased_key(routes)

    def commit_at(node):
        groups = (node.status() or {}).get("groups", [])
        return max((g["commit"] for g in groups if g["keyspace"] == "@etcd"), default=0)

    def votes_everywhere():
        groups = (survivor.status() or {}).get("groups", [])
        full = [g for g in groups if re.fullmatch(r"voters( \S+){3}", g["membership"])]
        return {g["keyspace"] for g in full} >= {"@etcd", "@locks"}

    poll(votes_everywhere, PATIENCE, "the survivor as a voter")
    written = poll(lambda: commit_at(cluster.leader("@etcd")), PATIENCE, "the leader's status")
    poll(lambda: commit_at(survivor) >= written, PATIENCE, "the survivor has the key")
    survivor.kill()
    seen = max(serving(routes.address).put("lost") for _ in range(3))
    kill_together(lost)
    survivor.start()
    words = ["recover", "--stopped", "1,2", "--node", "%s:%d" % survivor.http]
    poll(lambda: run(*words).returncode == 0, PATIENCE, "the recovery")
    recovered = serving(survivor.etcd)
    assert int(recovered.ask("kv/range", ALL_KEYS)["header"]["revision"]) > seen
    assert_has_ended(recovered, granted)
    assert recovered.keys() == {"kept": ""}
    assert_is_told(recovered, seen)
