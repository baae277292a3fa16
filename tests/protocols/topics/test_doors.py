"""`asterias topic` and /v1/topic, also together with a client of Kafka."""
import json
import subprocess
import urllib.parse

import confluent_kafka
import pytest
from _background import Child
from _cli import CHECK_FAILED, FAILED, USAGE, line_of, printed, told
from _http import Http
from _locks import surely
from _tap import PATIENCE
from _topics import create, read, values


@pytest.fixture(scope="module")
def node(start_node):
    node = start_node(kafka=True)
    create(node, "first", "PARTITIONS", 8)  # creates the keyspaces
    surely(node, "TOPIC.GROUPS", "first")
    return node


def topic(node, *words, **keywords):
    return printed(node, "topic", *words, **keywords)


def test_lines_go_in_and_come_out_in_order(node):
    topic(node, "create", "lines")
    lines = [b"line %d" % n for n in range(2500)]
    added = topic(node, "append", "lines", "--lines", stdin=b"\r\n".join(lines))
    assert added == b"Added 2500 records to lines.\n"
    assert topic(node, "read", "lines", "--values").splitlines() == lines
    assert topic(node, "read", "lines", "--last", 1) == b"0\t2499\t\tline 2499\n"
    for ago in ("1h", "7d", "2 Days"):
        assert topic(node, "read", "lines", "--since", ago, "--count", 1, "--values") == b"line 0\n"
    assert b"no record" in topic(node, "read", "lines", "--from", "latest", code=CHECK_FAILED)
    too_long = b"fits\n" + bytes(9 * 2**20)
    assert b"first 1 line" in topic(node, "append", "lines", "--lines", stdin=too_long, code=USAGE)


def test_bytes_stay_bytes_and_cannot_steer_the_terminal(node):
    topic(node, "create", "bytes")
    topic(node, "append", "--header", "a=b=c", "bytes", "--key", "\t", stdin=b"\x1b[2J\xff\n")
    assert topic(node, "read", "bytes") == b"0\t0\t\\x09\t\\x1b[2J\\xff\\n\n"
    record = told(node, "topic", "read", "bytes")
    assert record["value_base64"] == "G1sySv8K"
    assert record["headers"] == [{"name": "a", "value": "b=c"}]


def test_a_group_goes_on_behind_what_was_printed(node):
    topic(node, "create", "work", "--partitions", 2)
    topic(node, "append", "work", "--lines", "--partition", 1, stdin=b"a\nb\nc\n")
    words = ["read", "work", "--group", "g", "--values"]
    assert topic(node, *words, "--count", 2) == b"a\nb\n"
    assert [group["lag"] for group in told(node, "topic", "groups", "work")["groups"]] == [1]
    with open("/dev/full", "wb") as full:
        line = line_of(node, "topic", *words)
        assert subprocess.run(line, stdout=full, check=False).returncode == FAILED
    assert topic(node, *words) == b"c\n"
    assert told(node, "topic", "reset", "work", "g", "--last", 2)["cursor"] == "0:0,1:1"
    with Child([*line, "--follow"], stdout=subprocess.PIPE) as follower:
        assert [follower.stdout.readline() for _ in "bc"] == [b"b\n", b"c\n"]
        topic(node, "append", "work", "d")
        assert follower.stdout.readline() == b"d\n"


def test_settings_take_units_and_wrong_ones_are_told(node):
    topic(node, "create", "set", "--compact", "--retention", "2h", "--retention-bytes", "1GiB")
    topic(node, "alter", "set", "--unset", "retention.bytes", "--set", "max.message.bytes=2KiB")
    settings = told(node, "topic", "describe", "set")["settings"]
    names = "cleanup.policy retention.ms retention.bytes max.message.bytes".split()
    assert [settings[name] for name in names] == ["compact", "7200000", "-1", "2048"]
    for words, why in (
        (["alter", "set"], b"at least one"),
        (["alter", "set", "--retention", "30"], b"unit"),
        (["alter", "set", "--set", "colour=red"], b"colour"),
        (["alter", "set", "--set", "colour"], b"NAME=VALUE"),
        (["trim", "set"], b"--to"),
        (["read", "set", "--last", 1, "--since", "1h"], b"exclude"),
        (["read", "set", "--from", "yesterday"], b"earliest"),
    ):
        assert why in topic(node, *words, code=USAGE)
    assert b"no topic" in topic(node, "delete", "absent", code=CHECK_FAILED)
    assert told(node, "topic", "list", "--prefix", "set", "--rates")["topics"][0]["per_second"] == 0


def test_http_appends_once_with_a_key_and_waits_for_records(node):
    web, reader = Http(node), Http(node)
    web.ask("POST", "/v1/topic/create", json.dumps({"name": "web", "partitions": 3})).ok()
    reader.send("GET", "/v1/topic/read?name=web&wait_ms=100000")
    path = "/v1/topic/append?name=web&headers=" + urllib.parse.quote('{"a": "<b>"}')
    places = [web.ask("POST", path, b"\xff", idempotency_key="k").ok()["result"] for _ in "abc"]
    assert places == 3 * places[:1]
    (record,) = reader.answer().ok()["records"]
    assert (record["value"], record["headers"]) == ({"base64": "/w=="}, [["a", "<b>"]])
    assert web.ask("GET", "/v1/topic/info?name=web")["records"] == 1
    assert web.ask("GET", "/v1/topic/read?name=web&from=latest&wait_ms=0")["records"] == []
    web.ask("POST", "/v1/topic/append?name=web&headers=a", b"").refused(400, "headers")
    web.ask("POST", "/v1/topic/append?name=web", bytes(2**21)).refused(413, "max.message.bytes")
    web.ask("POST", "/v1/topic/trim", json.dumps({"name": "web", "position": "latest"})).ok()
    web.ask("GET", "/v1/topic/read?name=web&from=0").refused(410)
    web.ask("GET", "/v1/topic/read?name=web&form=0").refused(400, "'form' is unknown")


def test_a_read_leaves_out_what_kafkas_transactions_have_not_committed(node):
    create(node, "mixed")
    settings = {"transactional.id": "t", "compression.type": "zstd"}
    producer = confluent_kafka.Producer({"bootstrap.servers": "%s:%d" % node.kafka, **settings})
    producer.init_transactions(PATIENCE)
    producer.list_topics("mixed", PATIENCE)
    for value, end in ((b"aborted", producer.abort_transaction), (b"kept", None)):
        producer.begin_transaction()
        producer.produce("mixed", value)
        assert producer.flush(PATIENCE) == 0
        if end:
            end(60)
    surely(node, "TOPIC.APPEND", "mixed", "plain")
    assert values(read(node, "mixed")) == []
    assert values(read(node, "mixed", "UNCOMMITTED")) == [b"aborted", b"kept", b"plain"]
    producer.commit_transaction(PATIENCE)
    assert values(read(node, "mixed", "WAIT", 0)) == [b"kept", b"plain"]
