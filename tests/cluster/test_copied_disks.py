"""All disks go back to a copy, or the machines are cloned. Backups and the standby never mix the
two histories."""
import contextlib
import json
import shutil
import subprocess

import pytest
from _cli import REFUSED, asterias, finished, told
from _cluster import Node, free_ports, run
from _programs import needs_sandbox
from _resp import Error
from _sites import Standby, await_copy, site
from _tap import PATIENCE, poll
from _usage import paths_in
from samples.applications import Applications, expect_items, new_cluster, serving, standby_of
from samples.secured import Secured

QUICK = ("--moment-interval", "50ms")
SOAK = pytest.mark.soak("every_event")


def copy_of(node):
    subprocess.run(["cp", "-a", node.data, f"{node.data}-copy"], check=True, timeout=PATIENCE)
    return f"{node.data}-copy"


def go_back(cluster, copy):
    (node,) = cluster.nodes
    node.terminate(PATIENCE)
    shutil.rmtree(node.data)
    shutil.move(copy, node.data)
    cluster.revive(node)


def codes(node):
    reply = json.loads(finished(node, "why", "--json").stdout)
    return {found["code"] for found in reply["findings"]}


def await_finding(node, code):
    poll(lambda: code in codes(node), PATIENCE, f"the finding {code}")


def timeline_of(node):
    """Returns the timeline once it has all writes."""
    asterias(node, "backup", "now")
    return told(node, "backup", "status")["timeline"]


def write_through(node, standby, key):
    node.call("SET", key, 1)
    poll(lambda: standby.nodes[0].call("GET", key), PATIENCE, key, ignoring=(OSError, Error))


@needs_sandbox
@pytest.mark.parametrize("with_sql", [False, pytest.param(True, marks=SOAK)])
def test_every_feature_goes_back_to_a_cold_copy(with_sql, tmp_path):
    cluster = new_cluster(1, with_sql, kind=Secured)
    with serving(cluster) as apps, standby_of(cluster) as standby:
        (node,) = cluster.nodes
        store = (tmp_path / "store", "--passphrase-file", cluster.secrets.passphrase)
        asterias(node, "backup", "schedule", *store)
        first = timeline_of(node)
        node.terminate(PATIENCE)
        copy = copy_of(node)
        cluster.revive(node)
        apps.write("meanwhile")
        assert timeline_of(node) == first, "a restart alone begins no timeline"
        write_through(node, standby, "lost")

        go_back(cluster, copy)
        with contextlib.closing(Applications(cluster, node)) as restarted:
            restarted.write("after")
        assert timeline_of(node) != first and "backup-forked" in codes(node)
        for one in node, *standby.nodes:
            await_finding(one, "standby-diverged")
        assert standby.nodes[0].call("GET", "lost") == b"1"
        site(standby, "promote", code=REFUSED)
        site(standby, "follow", "--discard", "--yes")
        write_through(node, standby, "kept")

        def expect_new_history(other):
            with contextlib.closing(Applications(other, other.nodes[0])) as copies:
                copies.each(lambda one: one.is_durable and expect_items(one, "before", "after"))

        asterias(node, "backup", "schedule", "--off")
        run("backup", "verify", *store, code=0)
        with new_cluster(1, with_sql, kind=Secured, like=cluster) as other:
            notes = told(other.nodes[0], "restore", *store)["notes"]
            assert any(f"--timeline {first}" in note for note in notes)
            expect_new_history(other)
        site(standby, "promote")
        expect_new_history(standby)
        site(cluster, "promote")
        site(cluster, "remove")


@pytest.mark.cluster(nodes=1, options=QUICK)
def test_a_clone_of_a_running_machine_leaves_the_original_alone(cluster, start_cluster, tmp_path):
    (node,), store = cluster.nodes, tmp_path / "store"
    standby = start_cluster(Standby(site(cluster, "invite")["token"], nodes=1, options=QUICK))
    asterias(node, "backup", "schedule", store, "--unencrypted")
    first = timeline_of(node)
    await_copy(standby)
    node.stop()
    copy = copy_of(node)
    node.carry_on()
    write_through(node, standby, "original")
    asterias(node, "backup", "now")
    files = set(paths_in(store, f"stream/{first}/*/*/*"))

    with Node(0, copy, free_ports(3), node.options) as clone:
        poll(
            lambda: clone.call("SET", "clone", 1), PATIENCE, "the clone", ignoring=(OSError, Error)
        )
        asterias(clone, "backup", "schedule", "--keep", "1s")
        assert (second := timeline_of(clone)) != first
        await_finding(clone, "standby-diverged")
        write_through(node, standby, "later")
        assert timeline_of(node) == first
        assert not codes(node) & {"backup-forked", "standby-diverged"}
        assert site(standby)["peer"]["addresses"] == ["{}:{}".format(*node.http)]
        asterias(clone, "backup", "now")
        poll(lambda: clone.metric("asterias_backup_pruned_files_total"), PATIENCE, "pruning")
    assert all(file.exists() for file in files)
    assert standby.nodes[0].call("GET", "clone") is None

    restore = ("restore", store, "--keyspace", "default", "--as")
    assert "--timeline" in asterias(node, *restore, "any", code=REFUSED)
    for name, timeline, wanted in ("a", first, [b"1", None]), ("b", second, [None, b"1"]):
        asterias(node, *restore, name, "--timeline", timeline)
        assert node.call("MGET", f"{name}:original", f"{name}:clone") == wanted


@pytest.mark.cluster(nodes=1, options=QUICK)
def test_a_primary_goes_back_to_the_time_when_it_was_the_standby(cluster, start_cluster):
    other = start_cluster(Standby(site(cluster, "invite")["token"], nodes=1, options=QUICK))
    (first,), (second,) = cluster.nodes, other.nodes
    write_through(first, other, "early")
    second.terminate()
    copy = copy_of(second)
    other.revive(second)
    site(other, "promote")
    write_through(second, cluster, "late")
    go_back(other, copy)
    await_finding(first, "standby-diverged")
    site(cluster, "promote", "--force", "--yes")
    poll(lambda: site(other)["diverged"], PATIENCE, "the refusal of the old stamps")
    site(other, "follow", "--discard", "--yes")
    write_through(first, other, "last")
    assert second.call("MGET", "early", "late") == [b"1", b"1"]
