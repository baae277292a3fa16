"""One file, bucket, queue or topic comes back into a running cluster, from any backup."""
import random

import confluent_kafka
import pytest
from _amqp import connect, drain
from _backup import done, refused, resp, write
from _cli import CHECK_FAILED, REFUSED, USAGE, told
from _kafka import servers
from _locks import fields
from _resp import Error
from _s3 import client, content
from _tap import PATIENCE
from _topics import read_all

pytestmark = pytest.mark.together
LARGE = random.Random(1).randbytes(9 << 20)


def write_records(node):
    """Commits `yes`, aborts `no`, and returns a producer whose transaction has `open`."""
    node.call("TOPIC.CREATE", "log", "PARTITIONS", 2, "SET", "max.message.bytes", 5000)
    settings = {"bootstrap.servers": servers(node), "transactional.id": "t", "linger.ms": 0}
    producer = confluent_kafka.Producer(settings | {"compression.type": "gzip"})
    producer.init_transactions(PATIENCE)
    producer.list_topics("log", PATIENCE)
    ends = {"yes": producer.commit_transaction, "no": producer.abort_transaction}
    for value in ("yes", "no", "open"):
        producer.begin_transaction()
        producer.produce("log", value, "key", partition=1, headers={"h": "v"})
        assert producer.flush(PATIENCE) == 0
        ends.get(value, int)(PATIENCE)
    for value in ("trimmed", "kept"):
        node.call("TOPIC.APPEND", "log", value, "PARTITION", 0)
    node.call("TOPIC.TRIM", "log", 1, "PARTITION", 0)
    node.call("TOPIC.CREATE", "clicks")
    node.call("TOPIC.APPEND", "clicks", "first")
    node.call("TOPIC.COMMIT", "clicks", "readers", "0:1")
    return producer


@pytest.fixture(scope="module")
def saved(start_shared, tmp_path_factory):
    """A cluster, and a store with both kinds of backups of it. The things have changed since."""
    cluster = start_shared(nodes=1, s3=True, kafka=True, amqp=True)
    node, store = cluster.nodes[0], tmp_path_factory.mktemp("s") / "store"
    write(cluster, ("FILE.CREATE", "docs"), ("FILE.PUT", "docs/video", LARGE))
    more = {"ContentType": "text/css", "CacheControl": "no-cache", "Metadata": {"by": "ann"}}
    client(node).put_object(Bucket="docs", Key="web/a.css", Body=b"a {}", **more)
    write(cluster, ("FILE.PUT", "docs/web/empty", ""), ("FILE.PUT", "docs/note", "old"))
    write(cluster, ("QUEUE.CREATE", "mail", "ATTEMPTS", 7), ("QUEUE.PUT", "mail", "taken"))
    write(cluster, ("QUEUE.TAKE", "mail"), ("QUEUE.PUT", "mail", "later", "DELAY", 3_600_000))
    write(cluster, ("QUEUE.PUT", "mail", "x" * 5000), ("QUEUE.PUT", "mail", "last"))
    producer = write_records(node)
    with connect(node.amqp) as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True, arguments={"x-max-priority": 5})
        channel.confirm_delivery()
        channel.basic_publish("", "jobs", b"claimed")
        assert channel.basic_get("jobs")[2] == b"claimed"
        done("backup", store, *resp(cluster))
        told(node, "backup", "schedule", store, "--unencrypted")
        told(node, "backup", "now")
        told(node, "backup", "schedule", "--off")
    producer.abort_transaction(PATIENCE)
    write(cluster, ("FILE.PUT", "docs/note", "new"))
    return cluster, store


@pytest.fixture
def kind():
    """The option that chooses the backup. Both kinds give their records to the same code."""
    return "to"


@pytest.fixture
def restore(saved, kind):
    return "restore", saved[1], f"--{kind}", "latest", *resp(saved[0])


@pytest.fixture
def node(saved):
    return saved[0].nodes[0]


@pytest.mark.parametrize("kind", ["to", "id"])
def test_a_bucket_comes_back_with_its_headers(node, restore, kind):
    s3, bucket = client(node), "copy-" + kind
    assert done(*restore, "--bucket", "docs", "--as", bucket)["count"] == 4
    assert content(s3, bucket, "video") == LARGE and content(s3, bucket, "note") == b"old"
    old, new = (s3.head_object(Bucket=name, Key="web/a.css") for name in ("docs", bucket))
    for name in ("ContentType", "CacheControl", "Metadata", "ETag"):
        assert new[name] == old[name]


@pytest.mark.parametrize("kind", ["id"])
def test_a_file_is_never_replaced(node, restore, kind):
    node.call("FILE.DELETE", "docs/web/a.css")
    report = done(*restore, "--bucket", "docs", code=CHECK_FAILED)
    assert (report["count"], report["left_out"]) == (3, ["docs/note"])
    refused(REFUSED, "--as", *restore, "--file", "docs/note")
    done(*restore, "--file", "docs/note", "--as", f"docs/{kind}/")
    paths = ("docs/note", f"docs/{kind}/note", "docs/web/a.css")
    assert [node.call("FILE.GET", path) for path in paths] == [b"new", b"old", b"a {}"]
    refused(CHECK_FAILED, "has no file", *restore, "--file", "docs/not")


def test_a_queue_comes_back_with_all_unacknowledged_messages(node, restore, kind):
    refused(REFUSED, "holds messages", *restore, "--queue", "mail")
    assert done(*restore, "--queue", "mail", "--as", kind)["count"] == 4
    info = fields(node.call("QUEUE.INFO", kind))
    assert (info["ready"], info["delayed"], info["attempts"]) == (3, 1, 7)
    done(*restore, "--queue", "jobs", "--as", "jobs-" + kind)
    with connect(node.amqp) as connection:
        channel = connection.channel()
        assert drain(channel, kind) == ["taken", "x" * 5000, "last"]
        channel.queue_declare("jobs-" + kind, durable=True, arguments={"x-max-priority": 5})
        assert drain(channel, "jobs-" + kind) == ["claimed"]


def test_a_topic_comes_back_with_its_committed_records_at_their_offsets(node, restore, kind):
    refused(REFUSED, "has other records", *restore, "--topic", "log")
    for _ in range(2):  # the second run finds its own records
        assert done(*restore, "--topic", "log", "--as", kind)["count"] == 2
    assert read_all(node, kind) == read_all(node, "log")
    assert fields(fields(node.call("TOPIC.INFO", kind))["settings"])["max.message.bytes"] == b"5000"


def test_a_deleted_topic_comes_back_with_the_offsets_of_its_groups(saved, node):
    node.call("TOPIC.DELETE", "clicks")
    report = done("restore", saved[1], "--id", "latest", "--topic", "clicks", *resp(saved[0]))
    assert report["notes"] == []
    (group,) = node.call("TOPIC.GROUPS", "clicks")
    assert [fields(row)["offset"] for row in fields(group)["offsets"]] == [1]


def test_an_unclear_command_is_refused(saved, node):
    restore = ("restore", saved[1], *resp(saved[0]))
    refused(REFUSED, "--to latest", *restore, "--queue", "mail", "--as", "other")
    refused(USAGE, "bucket", *restore, "--file", "note")
    refused(USAGE, "--as needs", *restore, "--as", "other")
    for name, value in ((":envelope", "x"), ("x-amz-meta-a", "b\r\nc: d")):
        with pytest.raises(Error, match="HEADER takes"):
            node.call("FILE.PUT", "docs/x", "", "HEADER", name, value)
