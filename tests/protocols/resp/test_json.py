"""JSON documents at the Redis port: what differs by protocol, and that a document is a value like
any other. The replies of each command are tested in src/facet/json."""
import json

import pytest
import redis
from _cli import asterias
from _replies import Client
from _resp import Resp, pipeline, refusal, send

pytestmark = pytest.mark.together
WIDE = {f"m{i}": {"n": i} for i in range(20_000)}


def text(value):
    return json.dumps(value, separators=(",", ":")).encode()


@pytest.fixture(scope="module", name="node")
def fixture_node(start_shared):
    cluster = start_shared(nodes=1)
    cluster.keyspace("create", "parts", "--partitions", 2)
    cluster.keyspace("create", "ring", "--mode", "ap")
    return cluster.nodes[0]


@pytest.fixture(name="client")
def fixture_client(node):
    with Resp(node.resp) as client:
        client.call("DEL", "doc")
        yield client


def test_redis_py_finds_the_module_and_uses_it(node):
    with redis.Redis(*node.resp, decode_responses=True) as client:
        assert [one["name"] for one in client.info()["modules"]] == ["ReJSON"]
        assert client.execute_command("MODULE", "LIST")[0][:2] == ["name", "ReJSON"]
        assert client.json().set("doc", "$", {"tags": ["a"], "in": {"tags": 1}})
        assert client.json().arrappend("doc", "$..tags", "é") == [2, None]
        assert client.json().get("doc", "$.tags[-1]") == ["é"]
        assert client.type("doc") == "ReJSON-RL"
        assert "doc" in client.scan_iter(_type="ReJSON-RL")


def test_replies_follow_the_protocol_in_transactions_and_scripts_too(node, client):
    client.call("JSON.SET", "doc", "$", '{"n":1.5,"o":{"a":[7]}}')
    add = (b"JSON.NUMINCRBY", b"doc", b"n", b"0")
    script = b"redis.setresp(3) return redis.call('JSON.TYPE', KEYS[1], 'n')"
    with Client(node.resp, 2) as old, Client(node.resp, 3) as new:
        assert old.ask(*add) == b'"1.5'
        assert new.ask(*add) == [b"*", b",1.5"]
        assert new.exchange([(b"MULTI",), add, (b"EXEC",)])[2] == [b"*", [b"*", b",1.5"]]
        assert old.ask(b"EVAL", script, b"1", b"doc") == [b"*", b'"number']
        expand = (b"JSON.GET", b"doc", b"FORMAT", b"EXPAND", b"$.o")
        assert new.ask(*expand) == [b"*", [b"*", [b"%", b'"a', [b"*", b":7"]]]]
        assert old.ask(*expand).startswith(b"-ERR FORMAT")


def test_a_large_document_is_changed_in_parts_and_keeps_its_deadline(client):
    client.call("JSON.SET", "doc", "$", "1")
    client.call("EXPIRE", "doc", 1000)
    client.call("JSON.SET", "doc", "$", text(WIDE))
    assert client.call("JSON.NUMINCRBY", "doc", "$.m123.n", 1) == b"[124]"
    assert client.call("JSON.DEL", "doc", "$[?(@.n >= 10000)]") == 10_000
    assert client.call("JSON.OBJLEN", "doc") == 10_000
    size = client.call("JSON.DEBUG", "MEMORY", "doc")
    assert len(client.call("JSON.GET", "doc")) == size < client.call("MEMORY", "USAGE", "doc")
    assert client.call("TTL", "doc") > 0


def test_watch_notices_a_change_of_one_member(node, client):
    client.call("JSON.SET", "doc", "$", text(list(range(5000))))
    client.call("WATCH", "doc")
    assert send(node.resp, [("JSON.SET", "doc", "$[4000]", 1000)]) == ["OK"]
    assert pipeline(client, ["MULTI"], ["JSON.CLEAR", "doc"], ["EXEC"])[2] is None


def test_documents_in_several_partitions_are_set_and_read_at_once(client):
    keys = ["doc", *(f"parts:{i}" for i in range(8))]
    value = text({"list": list(range(3000))})
    client.call("JSON.MSET", *(word for key in keys for word in (key, "$", value)))
    changes = [word for key in keys for word in (key, "$.list[2000]", "true")]
    assert "root" in refusal(client, "JSON.MSET", *changes, "parts:absent", "$.a", 1)
    assert client.call("JSON.MGET", *keys, "parts:absent", "list[2000]") == [*9 * [b"2000"], None]
    client.call("JSON.MSET", *changes)
    assert client.call("JSON.MGET", *keys, "list[2000]") == 9 * [b"true"]


def test_other_types_and_the_mode_ap_are_refused(client):
    assert refusal(client, "JSON.SET", "ring:doc", "$", 1).startswith("COORDINATION")
    client.call("SET", "doc", "1")
    assert refusal(client, "JSON.GET", "doc") == "Existing key has wrong Redis type"
    assert client.call("JSON.MGET", "doc", "$") == [None]


def test_the_category_json_has_the_commands(client):
    assert {b"json.get", b"json.set"} <= set(client.call("ACL", "CAT", "json"))


def test_notifications_name_the_command(node, client):
    client.call("CONFIG", "SET", "notify-keyspace-events", "Kd")
    with Resp(node.resp) as listener:
        listener.call("SUBSCRIBE", "__keyspace@0__:doc")
        client.call("JSON.SET", "doc", "$", "[]")
        client.call("JSON.ARRPOP", "doc")
        client.call("JSON.ARRAPPEND", "doc", "$", 1)
        client.call("JSON.FORGET", "doc")
        events = [listener.reply()[2] for _ in range(3)]
    assert events == [b"json.set", b"json.arrappend", b"json.del"]


def test_a_file_of_redis_8_8_is_imported(node, client, tmp_path):
    module = bytes.fromhex("8145e25238df912c04")  # ReJSON-RL in version 4, which is CBOR
    cbor = bytes.fromhex("a1 6161 d840 42 0102")
    value = module + b"\x05" + bytes([len(cbor)]) + cbor + b"\x00"
    file = tmp_path / "dump.rdb"
    file.write_bytes(b"REDIS0013\xfe\x00\x07\x03doc" + value + b"\xff" + bytes(8))
    assert "Imported 1 key" in asterias(node, "import", file)
    assert client.call("JSON.GET", "doc") == b'{"a":[1,2]}'
    assert "Already there: 1 key" in asterias(node, "import", file)
