"""No fragment is destroyed on the word of one replica or one path, a node knows its own disks, and
`why` says that all is well only when every fragment is there."""
import json
import os
import pathlib
import shutil
import subprocess
import time

import _disk
import pytest
from _background import beside
from _cli import CHECK_FAILED, DONE, REFUSED, asterias, await_why, finished, told
from _cluster import Cluster, kill_together
from _fragments import (
    await_census,
    await_fragments,
    await_states,
    coded,
    disk,
    expect_files,
    fragments,
    mount,
    number_of,
    set_disks,
    upload,
    with_disks,
    with_file,
)
from _locks import surely
from _replicas import await_equal_replicas, change_replica
from _sandbox import tell
from _tap import LONG_PATIENCE, PATIENCE, poll
from _usage import MIB

pytestmark = pytest.mark.long
LOOKUPS = "asterias_file_fragment_lookups_total"


def await_well(node):
    await_why(node, DONE, "All is well")


def set_aside(root):
    return list(root.glob("freed-*/*/*/*"))


def with_faults(node, name, tmp_path):
    library, control = _disk.build(tmp_path), tmp_path / f"control-{node.index}"
    faults = _disk.Disk(library, control, str(disk(node, name)))
    node.prefix = faults.prefix()
    return faults


@pytest.mark.parametrize("table", ["c", "s"])
def test_a_flipped_bit_in_the_leaders_row_frees_nothing_and_is_mended(cluster, table):
    node, _, flipped = cluster.nodes
    coded(node, "copies")
    files = upload(node, "k", size=MIB)
    (group,) = {path.parent.name.split(".")[0] for path in fragments(cluster.directory)}
    keyspaces = told(node, "status")["groups"]
    (keyspace,) = (one["keyspace"] for one in keyspaces if one["group"] == int(group))
    asterias(node, "verify", keyspace)  # so each replica has applied the row
    flipped.terminate()
    ldb = ["ldb", f"--db={flipped.data}/engine/bulk", "--ignore_unknown_options", "--hex"]
    rows = [line.split()[::2] for line in subprocess.check_output([*ldb, "scan"]).splitlines()]
    ((key, value),) = (row for row in rows if row[0][44:-32] == b"%X" % ord(table))
    subprocess.check_output([*ldb, "put", key, b"0x%0*X" % (len(value) - 2, int(value, 16) ^ 1)])
    cluster.revive(flipped)
    change_replica(cluster, flipped, "transfer", keyspace=keyspace)
    files |= upload(node, "new groups make the nodes sweep", size=8 * MIB)
    expect_files(node, files)
    await_why(node, DONE, "All is well", "repair")
    assert len(fragments(cluster.directory)) == 27
    asterias(node, "verify", "--report-only")
    expect_files(flipped, files)


def test_freed_fragments_are_set_aside_until_a_read_or_the_disk_needs_them(start_cluster, tmp_path):
    cluster = Cluster(nodes=1)
    faults = with_faults(cluster.nodes[0], "a", tmp_path)
    node, files = with_file(start_cluster, cluster, "a")
    root, kept = disk(node, "a"), fragments(disk(node, "a"))
    upload(node, "deleted")
    surely(node, "FILE.DELETE", "b/deleted")
    poll(lambda: len(set_aside(root)) == 4, PATIENCE, "the freed fragments")
    assert "4.0 MiB of freed fragments are set aside" in asterias(node, "storage", "status")
    node.kill()
    batch = set_aside(root)[0].parents[1]
    for path in kept:  # as a wrong verdict would
        (batch / path.parent.name).mkdir(exist_ok=True)
        path.rename(batch / path.parent.name / path.name)
    cluster.revive(node)
    expect_files(node, files)
    assert set(fragments(root)) == set(kept)
    faults.leave_free(1000)
    poll(lambda: not list(root.glob("freed-*/*")), PATIENCE, "the room", ignoring=OSError)
    expect_files(node, files)


def test_a_drain_into_the_same_files_deletes_none(start_cluster):
    """The new disk shows the folders of the old one, as a pool and its branches do."""
    cluster = Cluster(nodes=1)
    node, files = with_file(start_cluster, cluster, "a")
    (top,) = disk(node, "a").glob("fragments-*")
    (view := disk(node, "b") / top.name).mkdir(parents=True)
    for folder in top.glob("*.*"):
        (view / folder.name).symlink_to(folder)
    set_disks(node, "b")
    await_states(node, b="serving")
    await_well(node)
    assert len(fragments(disk(node, "a"))) == 4
    expect_files(node, files)


def test_swapped_disks_take_no_fragments_and_serve_again_in_their_places(start_cluster):
    cluster = start_cluster(with_disks(Cluster(), "a"))
    first, second, third = cluster.nodes
    coded(first)
    files = upload(first, "before")

    def swap():
        kill_together([first, second])
        disk(first, "a").rename(disk(first, "x"))
        disk(second, "a").rename(disk(first, "a"))
        disk(first, "x").rename(disk(second, "a"))
        cluster.revive(first, second)

    swap()
    await_why(third, CHECK_FAILED, "is not used, because it has fragments-", "cannot be read")
    files |= upload(third, "meanwhile")
    assert [len(list(disk(node, "a").glob("fragments-*"))) for node in cluster.nodes] == [1, 1, 1]
    swap()
    await_well(third)
    expect_files(third, files)


@pytest.mark.namespaces
def test_an_empty_mount_point_is_used_only_on_the_operators_word(start_cluster):
    cluster = Cluster(nodes=1)
    path = mount(cluster, "a", "size=1g")
    node, _ = with_file(start_cluster, cluster, "a")
    poll(lambda: str(path).encode() in pathlib.Path(node.data, "inventory").read_bytes(),
         PATIENCE, "the inventory", ignoring=OSError)
    node.kill()
    tell("umount", str(path))
    cluster.revive(node)
    await_why(node, CHECK_FAILED, f"nothing is mounted at {path}", f"{path}/asterias-adopt")
    files = upload(node, "meanwhile")
    assert os.listdir(path) == []
    (path / "asterias-adopt").touch()
    await_fragments(path, 4)
    assert await_census(node, unreadable_bytes=4 * MIB)["unreadable_files"] == ["b/k"]
    expect_files(node, files)


def test_a_loss_is_known_over_restarts_until_the_rebuild_has_ended(start_cluster):
    """The disk goes back to an older copy of itself, which has the same mark and folders."""
    cluster = start_cluster(with_disks(Cluster(), "a"))
    first, second, third = cluster.nodes
    coded(first, "copies")
    files = upload(first, "k")
    stamps = poll(lambda: list(disk(third, "a").glob("fragments-*/stamp")), PATIENCE, "the stamp")
    inventory = pathlib.Path(third.data, "inventory")
    poll(lambda: inventory.stat().st_mtime > stamps[0].stat().st_mtime, PATIENCE, "its record")
    await_well(first)
    await_equal_replicas(first)
    stopped = "--stopped", f"{number_of(first)},{number_of(second)}"
    kill_together(cluster.nodes)
    for path in [*stamps, *fragments(disk(third, "a"))]:
        path.unlink()
    for node in cluster.nodes:
        node.options = [*node.options, "--repair", "off"]
    cluster.revive(*cluster.nodes)
    assert finished(first, "why").returncode == CHECK_FAILED
    await_why(first, CHECK_FAILED, "4 MiB of files lack fragments", "the setting repair is off")
    kill_together(cluster.nodes)
    third.start()
    poll(lambda: b"not rebuilt yet" in finished(third, "recover", *stopped, "--dry-run").stdout,
         PATIENCE, "the plan")
    assert "--lose-files" in asterias(third, "recover", *stopped, code=REFUSED)
    third.kill()
    for node in cluster.nodes:
        node.options = node.options[:-2]
    cluster.revive(*cluster.nodes)
    await_well(first)
    assert len(fragments(disk(third, "a"))) == 4
    expect_files(third, files)


def test_nothing_is_claimed_after_a_start_until_each_fragment_has_its_length(start_cluster):
    cluster = start_cluster(with_disks(Cluster(options=["--repair", "off"]), "a"))
    first, second, third = cluster.nodes
    coded(first)
    upload(first, "k")
    await_well(first)
    asterias(first, "verify")  # so each replica has applied the rows
    stopped = "--stopped", f"{number_of(first)},{number_of(second)}", "--dry-run"
    kill_together([first, second])
    third.terminate()
    os.truncate(fragments(disk(third, "a"))[0], 0)
    third.start()
    poll(lambda: b"incomplete" in finished(third, "recover", *stopped).stdout, PATIENCE, "the plan")
    cluster.revive(first, second)
    asterias(first, "may-stop", number_of(second), code=CHECK_FAILED)
    await_why(first, CHECK_FAILED, "1 MiB of files lack fragments")


def test_a_running_node_notices_an_older_copy_and_the_return_of_an_unlisted_disk(start_cluster):
    node, files = with_file(start_cluster, Cluster(nodes=1), "a")
    path = disk(node, "a")
    (stamp,) = poll(lambda: list(path.glob("fragments-*/stamp")), PATIENCE, "the stamp")
    shutil.copytree(path, disk(node, "old"))
    for folder in range(64):  # so that only the stamp tells the two apart
        for group in range(1, 20):
            (disk(node, "old") / stamp.parent.name / f"{group}.{folder}").mkdir(exist_ok=True)
    earlier = stamp.read_bytes()
    files |= upload(node, "later")
    poll(lambda: stamp.read_bytes() != earlier, PATIENCE, "the next stamp")
    node.stop()
    path.rename(disk(node, "new"))
    disk(node, "old").rename(path)
    node.carry_on()
    await_why(node, CHECK_FAILED, "4 MiB of files cannot be read")

    shutil.rmtree(path)
    await_states(node, a="failed")
    set_disks(node, "b")
    await_states(node, b="serving")
    disk(node, "new").rename(path)
    await_well(node)
    expect_files(node, files)


def test_uploads_look_up_no_fragment(cluster, node):
    coded(node)
    upload(node, "first")
    asterias(node, "verify", "@files")
    await_census(node, bytes=4 * MIB)
    before = [one.metric(LOOKUPS) for one in cluster.nodes]
    assert min(before) >= 4
    upload(node, 1, 2, 3)
    await_census(node, bytes=16 * MIB, survives=1)
    assert [one.metric(LOOKUPS) for one in cluster.nodes] == before


def test_two_spellings_of_a_zone_are_named_until_one_is_corrected(start_cluster):
    cluster = Cluster()
    for node, zone in zip(cluster.nodes, ["rack-1", "rack-2", "Rack_1"]):
        node.options = [*node.options, "--zone", zone]
    first, _, third = start_cluster(cluster).nodes
    await_why(first, CHECK_FAILED, "rack-1", "Rack_1", "count as two zones")
    third.kill()
    third.options[-1] = "rack-3"
    cluster.revive(third)
    await_well(first)


def test_fragments_return_to_their_zones(start_cluster):
    cluster = Cluster()
    for node, zone in zip(cluster.nodes, "abc"):
        node.options = [*node.options, "--zone", zone]
    first, _, third = start_cluster(cluster).nodes
    fourth = cluster.add_node("--zone", "a")
    coded(first)
    files = upload(first, "creates the groups", size=8 * MIB)
    third.kill()
    files |= upload(first, "k", size=8 * MIB)
    cluster.revive(third)
    await_fragments(third.data, 16)
    await_well(first)
    kill_together([first, fourth])
    poll(lambda: expect_files(third, files) is None, PATIENCE, "the files", ignoring=AssertionError)


def test_files_narrow_without_a_disk_and_widen_again_on_full_ones(start_cluster, tmp_path):
    cluster = with_disks(Cluster(), "a")
    *others, third = cluster.nodes
    faults = [with_faults(node, "a", tmp_path) for node in others]
    node = start_cluster(cluster).nodes[0]
    coded(node)
    files = upload(node, "k", size=16 * MIB)
    disk(third, "a").rename(disk(third, "gone"))
    await_census(node, ratio=2, survives=1)
    await_why(node, CHECK_FAILED, "has failed")
    assert sum(one.metric("asterias_file_rebuilt_chunks_total") for one in cluster.nodes) == 16
    reserve = min(shutil.disk_usage(cluster.directory).total // 10, 1024 * MIB)
    for one in faults:
        one.leave_free(reserve * 5 // 4)
    poll(lambda: asterias(node, "storage", "status").count(" full ") == 2, PATIENCE, "full disks")
    disk(third, "a").mkdir()
    await_census(node, ratio=1.5, survives=1)
    expect_files(node, files)


def test_a_slow_disk_is_named_and_avoided(start_cluster, tmp_path):
    cluster = Cluster(nodes=1)
    faults = with_faults(cluster.nodes[0], "a", tmp_path)
    node, files = with_file(start_cluster, cluster, "ab")
    faults.set(sync_ms=1050)

    def is_named():
        files.update(upload(node, len(files), size=MIB))
        return any(one.get("slow") for one in told(node, "storage", "status")["disks"])

    poll(is_named, PATIENCE, "the slow disk")
    await_why(node, CHECK_FAILED, f"{disk(node, 'a')} takes more than a second")
    before = fragments(disk(node, "a"))
    files |= upload(node, "later", size=12 * MIB)
    assert fragments(disk(node, "a")) == before
    faults.heal()
    expect_files(node, files)


@pytest.mark.soak("fragments_scale")
@pytest.mark.parametrize("count", [10_000, 100_000])
def test_cost_follows_the_damage_and_not_the_fragments(start_cluster, count):
    """Uploads look up nothing, and a rebuild begins within 10 s, at two sizes (5 min, 13 GB)."""
    cluster = start_cluster(with_disks(Cluster(), "a"))
    node, _, third = cluster.nodes
    coded(node)
    body, files, writers = os.urandom(MIB // 4), -(-count // 3), 8

    def write(first):
        def put_all(_):
            with node.resp_client() as client:
                for number in range(first, files, writers):
                    assert isinstance(client.call("FILE.PUT", f"b/{number}", body), list)

        return put_all

    with beside(*map(write, range(writers))):
        pass
    await_census(node, bytes=files * len(body))
    before = sum(one.metric(LOOKUPS) for one in cluster.nodes)
    upload(node, *(f"later-{number}" for number in range(20)), size=MIB)
    await_census(node, bytes=files * len(body) + 20 * MIB)
    lookups = sum(one.metric(LOOKUPS) for one in cluster.nodes) - before
    disk(third, "a").rename(disk(third, "gone"))
    disk(third, "a").mkdir()
    lost = time.monotonic()
    poll(lambda: fragments(disk(third, "a")), PATIENCE, "the first fragment", ignoring=OSError)
    began = time.monotonic() - lost
    poll(lambda: finished(node, "why").returncode == DONE, LONG_PATIENCE, "the rebuild")
    print(json.dumps({"fragments": count, "lookups": lookups, "rebuild_began_s": round(began, 1),
                      "rebuild_took_s": round(time.monotonic() - lost, 1)}))
    assert len(fragments(disk(third, "a"))) == files + 20
    assert lookups == 0 and began < 10
