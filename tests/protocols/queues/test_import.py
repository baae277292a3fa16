"""asterias import definitions.json. The files have the shape of RabbitMQ 4.2's exports."""
import json

import pika
import pytest
from _cli import CHECK_FAILED, REFUSED, USAGE
from _cluster import fetch, run
from _locks import fields, surely


@pytest.fixture(scope="module")
def node(start_node):
    return start_node(amqp=True)


@pytest.fixture
def take_in(node, tmp_path):
    def call(definitions, *options, code=0):
        path = tmp_path / "export"
        text = definitions if isinstance(definitions, str) else json.dumps(definitions, indent=1)
        path.write_text(text, encoding="utf-8")
        done = run("import", path, "--node", "%s:%d" % node.resp, "--json", *options, timeout=300)
        assert done.returncode == code, done
        return json.loads(done.stdout)

    return call


def queue(name, arguments=None, **more):
    flags = {"durable": True, "auto_delete": False}
    return {"name": name, **flags, "arguments": arguments or {}, **more}


def exchange(name, kind, **more):
    return queue(name, type=kind, internal=False, **more)


def binding(source, destination, key="", kind="queue"):
    ends = {"source": source, "destination": destination, "destination_type": kind}
    return {**ends, "routing_key": key, "arguments": {}}


def counts(result):
    return [result[name] for name in ("vhosts", "exchanges", "queues", "bindings", "existing")]


def test_a_broker_moves_in_and_all_that_stays_behind_is_listed(node, take_in):
    arguments = {"x-queue-type": "quorum", "x-max-length": 5, "note": '}"]\\'}
    sections = {
        "permissions": [{"user": "ann", "configure": ".*", "write": ".*", "read": ".*"}],
        "parameters": [{"component": "shovel", "name": "s", "value": {"uri": "amqp://a:secret@b"}}],
        "policies": [{"name": "ttl", "pattern": "^o", "definition": {"message-ttl": 1}}],
        "exchanges": [exchange("events", "topic"), exchange("hash", "x-modulus-hash")],
        "queues": [
            queue("orders", arguments),
            queue("scratch", durable=False),
            queue("log", {"x-queue-type": "stream"}),
            queue("odd", {"x-max-age": "1D"}),
        ],
        "bindings": [
            binding("events", "orders", "order.*"),
            binding("amq.topic", "events", "#", "exchange"),
            binding("events", "log"),
            binding("hash", "orders", "1"),
            binding("amq.rabbitmq.trace", "orders"),
            binding("events", "absent"),
        ],
    }
    export = {name: [one | {"vhost": "a/b"} for one in some] for name, some in sections.items()}
    export["vhosts"] = [{"name": "/"}, {"name": "a/b", "metadata": {"tags": []}}]
    export["users"] = [{"name": "ann", "password_hash": "secret", "tags": ["administrator"]}]

    assert counts(take_in(export, "--strict", code=REFUSED)) == [0, 0, 0, 0, 0]
    assert b"a/b" not in surely(node, "VHOST.LIST")
    result = take_in(export, code=CHECK_FAILED)
    assert counts(result) == [1, 1, 2, 2, 0] and "secret" not in json.dumps(result)
    reasons = {(one["kind"], one["name"]): one["reason"] for one in result["problems"]}
    wanted = {
        ("user", "ann"): "user add",
        ("permission", "ann"): "key patterns",
        ("parameter", "shovel s"): "shovels",
        ("policy", "ttl"): """{"message-ttl":1} for '^o'""",
        ("exchange", "hash"): "x-modulus-hash",
        ("queue", "log"): "streams",
        ("queue", "odd"): "x-max-age",
        ("binding", "events -> log"): "queue 'log' is not imported",
        ("binding", "hash -> orders (1)"): "exchange 'hash' is not imported",
        ("binding", "amq.rabbitmq.trace -> orders"): "is not imported",
        ("binding", "events -> absent"): "no queue 'absent'",
    }
    assert reasons.keys() == wanted.keys()
    assert all(words in reasons[key] for key, words in wanted.items()), reasons
    assert counts(take_in(export, code=CHECK_FAILED)) == [0, 0, 0, 0, 6]

    with pika.BlockingConnection(pika.ConnectionParameters(*node.amqp, "a/b")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("scratch", durable=False)
        channel.basic_publish("amq.topic", "order.paid", b"7", mandatory=True)
        declared = channel.queue_declare("orders", durable=True, arguments=arguments)
        assert declared.method.message_count == 1
    assert fields(surely(node, "QUEUE.INFO", "@a%2Fb/orders"))["max_length"] == 5


def test_the_export_of_one_vhost_goes_where_it_is_told(node, take_in):
    export = {"queues": [queue("q", {"x-max-length": 1})], "bindings": [binding("amq.direct", "q")]}
    assert counts(take_in(export)) == [0, 0, 1, 1, 0]
    named = export | {"original_vhost_name": "old"}
    assert counts(take_in(named)) == counts(take_in(named, "--vhost", "new")) == [1, 0, 1, 1, 0]
    for name in ("q", "@old/q", "@new/q"):
        assert fields(surely(node, "QUEUE.INFO", name))["max_length"] == 1
    (problem,) = take_in("\ufeff" + json.dumps({"queues": [queue("q")]}), code=CHECK_FAILED)[
        "problems"
    ]
    assert "inequivalent arg 'x-max-length'" in problem["reason"]


def test_a_damaged_file_writes_nothing(node, take_in):
    whole = json.dumps({"queues": [queue("never"), queue("ever")]})
    for text, reason in [
        (whole[:-30], "truncated"),
        (whole.replace('"ever"', "ever"), "entry 2 of 'queues'"),
        (whole.replace("]", ", 7]"), "no object"),
        ('{"queues": {"a": {}}}', "no array"),
        ('{"name": "a package"}', "export_definitions"),
        ('{"queues": ' + "[" * 100_000, "truncated"),
    ]:
        assert reason in take_in(text, code=USAGE)["error"]
    assert "whole broker" in take_in({"vhosts": []}, "--vhost", "a", code=USAGE)["error"]
    assert surely(node, "QUEUE.INFO", "never").code == "NOTFOUND"


def test_thousands_of_entries_with_more_values_than_one_document_may_have(node, take_in):
    names = [f"q{n}" for n in range(2500)]
    export = {
        "queues": [queue(name, ignored=[0] * 420) for name in names],
        "bindings": [binding("amq.direct", name, name) for name in names],
    }
    assert counts(take_in(json.dumps(export), "--vhost", "many")) == [1, 0, 2500, 2500, 0]
    listed = run("queue", "list", "--prefix", "@many/", "--json", "--node", "%s:%d" % node.resp)
    found = [one["name"] for one in json.loads(listed.stdout)["queues"]]
    assert found == sorted(f"@many/{name}" for name in names)
    assert fetch(node.http, "/metrics/queues?prefix=@many/", 60).count("_ready{") == 2500
