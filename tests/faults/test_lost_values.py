"""A value that no replica can read stops neither backups, nor size limits, nor retention."""
import pytest
from _cli import CHECK_FAILED, REFUSED, asterias, finished, told
from _cluster import PATIENT, run
from _damage import flip
from _locks import surely
from _packs import append, packs_of, place_of, stop, upload
from _tap import PATIENCE, poll
from _topics import is_error, read, read_all, values

pytestmark = pytest.mark.cluster(nodes=1, options=PATIENT)


def lose(cluster, *contents):
    stop(cluster, *cluster.nodes)
    for content in contents:
        flip(*place_of(cluster.nodes[0], content))
    cluster.revive(*cluster.nodes)


def test_a_backup_saves_all_other_data_and_says_what_it_lacks(
    cluster, node, start_cluster, tmp_path
):
    records, lost, whole = append(node, 10), upload(node, "lost", 1), upload(node, "whole", 8)
    complete = told(node, "backup", tmp_path)["id"]
    lose(cluster, lost, *records[4:6], records[9])
    assert told(node, "backup", tmp_path, code=CHECK_FAILED)["lost_values"] == 4
    run("backup", "prune", tmp_path, "--keep", 1, code=0)
    listing = run("backup", "list", tmp_path).stdout
    assert complete in listing and listing.count("WITHOUT 4 damaged batches") == 1

    (new,) = start_cluster(nodes=1).nodes
    assert b"lacks 4 damaged batches" in finished(new, "restore", tmp_path).stderr
    alone = told(new, "restore", tmp_path, "--topic", "orders", "--as", "alone", code=CHECK_FAILED)
    assert alone["left_out"] == [f"offsets {at} to {at} of partition 0" for at in (4, 5, 9)]
    for topic in "orders", "alone":
        surely(new, "TOPIC.APPEND", topic, "later")
        found = [record["value"] for record in read_all(new, topic)]
        assert found == [*records[:4], *records[6:9], b"later"]
    assert values(read(new, "orders", "FROM", 4, "COUNT", 1)) == [records[6]]
    assert surely(new, "FILE.GET", "b/whole") == whole
    assert is_error(surely(new, "FILE.GET", "b/lost"), "CORRUPT")


def test_a_damaged_file_does_not_count_as_restored(cluster, node, tmp_path):
    content = upload(node, "file", 9)
    asterias(node, "backup", tmp_path)
    lose(cluster, content[-5000:])
    restore = ("restore", tmp_path, "--file", "b/file")
    assert "Delete that file" in asterias(node, *restore, code=REFUSED)
    asterias(node, "file", "rm", "b/file")
    asterias(node, *restore)
    assert surely(node, "FILE.GET", "b/file") == content


def test_a_backup_passes_a_whole_lost_pack(cluster, node, tmp_path):
    append(node, 300)
    stop(cluster, node)
    for path in packs_of(node):
        path.unlink()
    cluster.revive(node)
    assert told(node, "backup", tmp_path, code=CHECK_FAILED)["lost_values"] == 300


def test_a_size_limit_counts_a_lost_value(cluster, node):
    content = upload(node, "lost", 8)
    lose(cluster, *(content[at << 20 : at + 1 << 20] for at in range(8)))
    cluster.keyspace("set", "@files", "--bytes-max", "7MiB")
    describe = ("keyspace", "describe", "@files")
    poll(lambda: "It holds 838" in asterias(node, *describe), PATIENCE, "a size of 8 MiB")
    assert is_error(surely(node, "FILE.PUT", "b/more", content), "OOM")


def test_retention_goes_on_while_compaction_waits_at_a_lost_batch(cluster, node):
    records = append(node, 10)
    lose(cluster, records[8])
    settings = ["cleanup.policy=compact,delete", "max.compaction.lag.ms=1", "retention.bytes=20000"]
    asterias(node, "topic", "alter", "orders", *(f"--set={one}" for one in settings))
    poll(
        lambda: values(read(node, "orders", "COUNT", 1)) == [records[6]], PATIENCE, "the retention"
    )
