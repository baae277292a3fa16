"""Files stay whole through backups, quotas and the loss of a leader, and the chunks of
deleted files go."""
import hashlib
import json
import os

import pytest
from _background import beside, counts_until
from _cli import asterias
from _locks import code_of, fields, surely
from _tap import PATIENCE, poll

MIB = 2**20
GROUPS = [f"@files.{number}" for number in range(1, 9)]


def signed(size):
    """Content that shows whether it is whole."""
    body = os.urandom(size)
    return hashlib.md5(body).digest() + body


def is_whole(content):
    return isinstance(content, bytes) and hashlib.md5(content[16:]).digest() == content[:16]


def put(node, path, content):
    reply = surely(node, "FILE.PUT", path, content)
    assert isinstance(reply, list), reply


def paths(node):
    return [fields(one)["path"] for one in fields(surely(node, "FILE.LIST", "b/"))["files"]]


def figures(node):
    return fields(surely(node, "FILE.STATS"))


@pytest.mark.cluster(nodes=1)
def test_a_backup_under_changes_restores_whole_files(cluster, start_cluster, tmp_path):
    node, large = cluster.nodes[0], signed(8 * MIB - 16)
    surely(node, "FILE.CREATE", "b")
    put(node, "b/large", large)
    put(node, "b/small", signed(10))
    upload = surely(node, "FILE.BEGIN", "b/parts")
    tag = surely(node, "FILE.PART", "b/parts", upload, 1, part := signed(50_000))

    def change(stop):
        for number in counts_until(stop):
            put(node, f"b/{number % 5}", signed(MIB + 1 if number % 16 == 0 else 20_000))
            surely(node, "FILE.DELETE", f"b/{(number + 2) % 5}")

    with beside(change):
        poll(lambda: b"b/3" in paths(node), PATIENCE, "the first changes")
        asterias(cluster.nodes[0], "backup", tmp_path / "backup")
    target = start_cluster(nodes=1)
    asterias(target.nodes[0], "restore", tmp_path / "backup")
    restored = target.nodes[0]
    surely(restored, "FILE.COMPLETE", "b/parts", upload, tag)
    assert surely(restored, "FILE.GET", "b/parts") == part
    assert surely(restored, "FILE.GET", "b/large") == large
    assert len(paths(restored)) >= 5
    assert all(is_whole(surely(restored, "FILE.GET", path)) for path in paths(restored))
    put(restored, "b/later", large)


@pytest.mark.cluster(nodes=1)
def test_flushes_and_scans_pass_over_files(cluster):
    node, content = cluster.nodes[0], signed(2 * MIB)
    surely(node, "FILE.CREATE", "b")
    put(node, "b/k", content)
    assert (surely(node, "DBSIZE"), surely(node, "KEYS", "*")) == (0, [])
    surely(node, "SET", "b/k", "a key of the same name")
    assert surely(node, "FLUSHALL") == surely(node, "FLUSHDB") == "OK"
    assert (surely(node, "GET", "b/k"), surely(node, "FILE.GET", "b/k")) == (None, content)


@pytest.mark.cluster(nodes=1)
def test_a_full_quota_refuses_uploads_until_deleted_chunks_are_gone(cluster):
    node, content = cluster.nodes[0], signed(8 * MIB - 16)
    surely(node, "FILE.CREATE", "b")
    put(node, "b/first", content)
    for group in GROUPS:
        asterias(cluster.nodes[0], "keyspace", "set", group, "--bytes-max", 3 * MIB // 2)
    refused = surely(node, "FILE.PUT", "b/second", content)
    assert code_of(refused) == "OOM" and "@files." in str(refused)
    assert paths(node) == [b"b/first"] and surely(node, "FILE.GET", "b/first") == content
    assert surely(node, "FILE.DELETE", "b/first") == 1
    collected = "asterias_file_collected_blobs_total"
    poll(lambda: node.metric(collected) >= 2, PATIENCE, "the refused and the deleted file")
    poll(lambda: isinstance(surely(node, "FILE.PUT", "b/second", content), list), PATIENCE, "room")
    assert surely(node, "FILE.GET", "b/second") == content


def test_each_arrival_is_queued_once_while_a_leader_dies_and_a_queue_is_full(cluster, node):
    surely(node, "FILE.CREATE", "b")
    surely(node, "QUEUE.CREATE", "full", "MAXLEN", 1)
    for queue in ("full", "roomy"):
        surely(node, "FILE.NOTIFY", f"b/{queue}/", "QUEUE", queue)
    leader = cluster.leader("@files")
    node = cluster.followers("@files")[0]

    def keys_in(queue):
        peeked = surely(node, "QUEUE.PEEK", queue, "COUNT", 1000)
        messages = peeked if isinstance(peeked, list) else []
        return [json.loads(fields(message)["body"])["key"] for message in messages]

    for number in range(3):
        put(node, f"b/full/{number}", b"x")
    for number in range(40):
        if number == 20:
            leader.kill()
        surely(node, "FILE.PUT", f"b/roomy/{number}", b"x", "NX")
    poll(lambda: figures(node)["arrivals"] == 2, PATIENCE, "all arrivals that have room")
    assert keys_in("roomy") == [f"roomy/{number}" for number in range(40)]
    surely(node, "QUEUE.CREATE", "full", "MAXLEN", 10)
    poll(lambda: figures(node)["arrivals"] == 0, PATIENCE, "the other arrivals")
    assert keys_in("full") == ["full/0", "full/1", "full/2"]


@pytest.mark.cluster(nodes=1)
def test_drafts_of_jobs_and_markers_of_folders_are_no_arrivals(node):
    surely(node, "FILE.CREATE", "b")
    surely(node, "FILE.NOTIFY", "b/", "QUEUE", "new")
    for key in ("_temporary-7/part", "o/_temporary/0/part", "o/.spark-staging-1/part", "folder/"):
        put(node, f"b/{key}", b"")
    put(node, "b/_temporary_notes/_temporary", b"")
    surely(node, "FILE.RENAME", "b/_temporary-7/", "b/done/", "PREFIX")
    poll(lambda: figures(node)["arrivals"] == 0, PATIENCE, "the arrivals")
    bodies = [fields(one)["body"] for one in surely(node, "QUEUE.PEEK", "new", "COUNT", 10)]
    assert [json.loads(body)["key"] for body in bodies] == [
        "_temporary_notes/_temporary",
        "done/part",
    ]
