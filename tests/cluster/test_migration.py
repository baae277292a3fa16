"""Data that is older than the previous release is migrated when all its nodes have started."""

import pathlib

import pytest
from _cli import told
from _released import FOLDER, RELEASES, Released, content, differences
from _tap import PATIENCE, poll


def files_of(node):
    paths = [path for path in pathlib.Path(node.data).rglob("*") if path.name != "lock"]
    return {path: path.stat().st_mtime_ns for path in paths if path.is_file()}


def await_log(node, text):
    poll(lambda: text in node.log(), PATIENCE, f"{text!r} in the log of {node}")


@pytest.mark.parametrize("archive, name", RELEASES, ids=[name for _, name in RELEASES])
def test_a_majority_waits_for_the_last_node_and_changes_nothing(archive, name):
    cluster = Released(archive, name)
    *majority, last = cluster.nodes
    before = [files_of(node) for node in majority]
    cluster.nodes = []
    with cluster:
        cluster.nodes = [*majority, last]
        cluster.found()
        for node in majority:
            node.start()
        for node in majority:
            await_log(node, "version: node 3 at %s:%d has not started" % last.peer)
        assert [files_of(node) for node in majority] == before

        cluster.revive(last)
        assert differences(last, content(archive, name)) == []
        assert told(last, "upgrade")["level"] == 8

        # Once migrated, a majority starts without the others.
        last.kill()
        cluster.restart(*majority)
        assert differences(majority[0], content(archive, name)) == []


def test_a_node_that_was_stopped_while_it_waited_learns_of_the_migration():
    cluster = Released(FOLDER / "a61f4af.tar.xz", "three")
    first, second, third = cluster.nodes
    cluster.nodes = []
    with cluster:
        cluster.nodes = [first, second, third]
        cluster.found()
        first.start()
        second.start()
        await_log(first, "version: node 3 at")
        await_log(second, "version: node 3 at")
        assert second.terminate(PATIENCE) == 0
        third.start()
        cluster.wait_ready()
        cluster.revive(second)
        assert differences(second, content(FOLDER / "a61f4af.tar.xz", "three")) == []


@pytest.mark.soak("upgrade-back")
def test_a_node_that_has_gone_back_is_awaited_again(earlier_program):
    """no node migrates old data while one that had waited runs the earlier program again"""
    cluster = Released(FOLDER / "a61f4af.tar.xz", "three")
    first, second, third = cluster.nodes
    cluster.nodes = []
    with cluster:
        cluster.nodes = [first, second, third]
        cluster.found()
        first.start()
        second.start()
        await_log(first, "version: node 3 at")
        assert second.terminate(PATIENCE) == 0
        second.program = earlier_program
        second.start()
        await_log(first, "node 2 at %s:%d runs an earlier version" % second.peer)
        third.start()
        await_log(first, "%s:%d runs an earlier version. Nothing has been changed" % second.peer)
