"""A value that no replica can read stops neither backups, nor size limits, nor retention."""
import os

import _kafka
import pytest
from _cli import CHECK_FAILED, DONE, REFUSED, asterias, await_why, finished, told
from _cluster import PATIENT, run
from _damage import flip
from _locks import surely
from _packs import append, logged_bucket, packs_of, place_of, stop, upload
from _sites import Standby, await_copy, site
from _tap import PATIENCE, poll
from _topics import is_error, read, read_all, values
from _users import close, logged_in, operate, order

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
    assert "lacks 4 damaged" in run("backup", "verify", tmp_path, code=CHECK_FAILED).stdout

    (new,) = start_cluster(nodes=1, kafka=True).nodes
    assert b"lacks 4 damaged batches" in finished(new, "restore", tmp_path).stderr
    assert "b/lost" in str(told(new, "verify", "@files", code=CHECK_FAILED))
    consumed = _kafka.read_all({"bootstrap.servers": _kafka.servers(new)}, "orders", 1)
    assert [message.offset() for message in consumed] == [0, 1, 2, 3, 6, 7, 8]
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


def test_why_remembers_a_loss_after_a_restart_and_a_scheduled_backup_names_it(
    cluster, node, tmp_path
):
    lose(cluster, upload(node, "lost", 1))
    asterias(node, "backup", "schedule", tmp_path, "--unencrypted")
    await_why(node, CHECK_FAILED, "b/lost")
    status = ("backup", "status")
    poll(lambda: b"is damaged on all" in finished(node, *status).stdout, PATIENCE, "the cause")
    asterias(node, "backup", "schedule", "--off")
    assert node.terminate() == DONE
    node.options = [*node.options, "--scrub-interval", "0"]
    cluster.revive(node)
    await_why(node, CHECK_FAILED, "b/lost")


def test_the_last_copy_in_the_cache_is_stored_again(node):
    records = append(node, 1)
    asterias(node, "verify")
    flip(*place_of(node, records[0]))
    finished(node, "verify")
    poll(lambda: place_of(node, records[0]), PATIENCE, "a good copy on the disk")


@pytest.mark.long
def test_a_standby_with_a_lost_value_refuses_a_planned_switch(cluster, node, start_cluster):
    content = upload(node, "lost", 1)
    standby = start_cluster(Standby(site(cluster, "invite")["token"], nodes=1))
    await_copy(standby)
    lose(standby, content)
    await_copy(standby)
    finished(standby.nodes[0], "verify")
    await_why(standby.nodes[0], CHECK_FAILED, "Do not delete this data at the primary")
    assert "is damaged" in asterias(standby.nodes[0], "site", "promote", code=REFUSED)
    site(standby, "promote", "--allow-missing")


def test_an_application_keeps_the_data_that_its_backup_lacks(cluster, node, tmp_path):
    records, lost = append(node, 3), os.urandom(2**20)
    logged_bucket(node, "shop")
    surely(node, "FILE.PUT", "shop/a", lost)
    lose(cluster, lost, records[1])
    close(cluster)
    order(node, "app", "create", "shop", "--names", "topic:orders", "--adopt")
    assert operate(node, "backup", tmp_path).returncode == CHECK_FAILED
    words = "restore", tmp_path, "--app", "shop", "--id", "latest", "--yes"
    with logged_in(node, "root") as root:
        root.call("FILE.PUT", "shop/a", "newer")
        refusal = operate(node, *words).stderr
        assert root.call("FILE.GET", "shop/a") == b"newer"
        for part in "nothing was changed", "shop/a", "offsets 1 to 1 of partition 0 of orders":
            assert part in refusal
        assert operate(node, *words, "--partial").returncode == CHECK_FAILED
        assert root.call("FILE.GET", "shop/a") == b"newer"
