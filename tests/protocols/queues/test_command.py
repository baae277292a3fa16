"""asterias queue."""
import base64
import subprocess

import pika
import pytest
from _cli import CHECK_FAILED, REFUSED, USAGE, line_of, printed, told
from _locks import LONG, fields, surely
from _resp import send
from _tap import PATIENCE


@pytest.fixture(scope="module")
def node(start_node):
    node = start_node(amqp=True)
    surely(node, "QUEUE.LIST")  # creates the keyspace
    return node


def queue(node, *words, **keywords):
    return printed(node, "queue", *words, **keywords)


def test_any_bytes_pass_through_and_cannot_steer_a_terminal(node):
    body = bytes(range(256)) * 1000
    for _ in range(3):
        queue(node, "put", "a", stdin=body)
    for shown in (queue(node, "peek", "a"), queue(node, "take", "a", "--ack")):
        assert rb"\x00\x01" in shown and b"\x1b" not in shown
    assert queue(node, "take", "a", "--raw", "--ack") == body
    (message,) = told(node, "queue", "take", "a", "--lease", "1h")["messages"]
    assert base64.b64decode(message["body_base64"]) == body
    assert queue(node, "extend", "a", message["receipt"], "2h") == b"Extended the lease.\n"
    assert told(node, "queue", "ack", "a", message["receipt"]) == {"name": "a", "acked": 1}
    assert b"NOLEASE" in queue(node, "nack", "a", message["receipt"], code=CHECK_FAILED)
    for wait in ("0", "20ms"):
        assert b"no message" in queue(node, "take", "a", "--wait", wait, code=CHECK_FAILED)
    assert told(node, "queue", "describe", "a")["acked"] == 3


def test_a_body_may_look_like_a_part_of_the_command_line(node):
    bodies = ["", "{}", "[a,b]", "list", "status", "-5", "%%"]
    for body in bodies:
        queue(node, "put", "list", body, "--headers", "{}", stdin=b"unread")
    assert [one["body"] for one in told(node, "queue", "peek", "list")["messages"]] == bodies


def test_a_message_that_cannot_be_printed_is_not_acknowledged(node):
    queue(node, "put", "b", "")
    with open("/dev/full", "wb") as full:
        line = line_of(node, "queue", "take", "b", "--ack", "--lease", "1h")
        assert subprocess.run(line, stdout=full, timeout=PATIENCE, check=False).returncode == 1
    assert told(node, "queue", "describe", "b")["unacked"] == 1


def test_times_and_sizes_have_units_and_mistakes_are_named(node):
    options = ("--lease", "1.5min", "--backoff", "250ms", "--max-age", 7, "--max-bytes", "2KiB")
    assert told(node, "queue", "create", "c", *options) == {"name": "c", "new": True}
    assert queue(node, "create", "c", "--max-length", 1, "--max-age", "2h").startswith(b"Updated")
    wanted = {"lease_ms": 90_000, "backoff_ms": 250, "max_bytes": 2048, "max_age_ms": 7_200_000}
    assert wanted.items() <= told(node, "queue", "describe", "c").items()
    queue(node, "put", "c", "one", "--delay", "1h")
    assert b"FULL" in queue(node, "put", "c", "two", code=REFUSED)
    assert queue(node, "list", "--prefix", "c").split()[7:] == b"c 0 1 0 0 - 3 bytes".split()
    for words, reason in [
        (("create", "c", "--lease", "soon"), b"takes a time"),
        (("create", "c", "--max-bytes", "-1"), b"takes a size"),
        (("create", "c", "--overflow", "spill"), b"drop-head"),
        (("retry", "c", "--count", "1k"), b"whole number"),
        (("put", "@shop", "one"), b"@VHOST/NAME"),
        (("ack", "c", "7"), b"no receipt"),
    ]:
        assert reason in queue(node, *words, code=USAGE)
    assert b"bytes-max" in queue(node, "put", "c", stdin=bytes(17 * 2**20), code=USAGE)
    assert told(node, "queue", "purge", "c")["purged"] == 1
    queue(node, "delete", "c")
    assert b"no queue 'c'" in queue(node, "describe", "c", code=CHECK_FAILED)


def test_retry_sends_each_dead_letter_back_once_although_all_fail_again(node):
    count = 1100  # more than one command sends
    send(node.resp, [("QUEUE.PUT", "d", n) for n in range(count)])
    while taken := surely(node, "QUEUE.TAKE", "d", "COUNT", 1000, "LEASE", LONG):
        send(node.resp, [("QUEUE.NACK", "d", fields(one)["receipt"], "DEAD") for one in taken])
    # From now on, the queue drops every message to its dead letters at once.
    queue(node, "create", "d", "--max-age", "1ms", "--dead-letter-queue", "d:dead")
    assert told(node, "queue", "retry", "d:dead")["retried"] == count
    assert told(node, "queue", "describe", "d")["put"] == 2 * count


def test_exchanges_and_vhosts_are_those_of_amqp(node):
    assert told(node, "queue", "vhost", "create", "shop")["new"]
    assert told(node, "queue", "vhost", "list") == {"vhosts": ["/", "shop"]}
    queue(node, "exchange", "create", "@shop/e", "topic")
    queue(node, "create", "@shop/q")
    binding = ("@shop/e", "@shop/q", "order.*")
    assert told(node, "queue", "exchange", "bind", *binding)["new"]
    assert b"order.*" in queue(node, "exchange", "bindings", "@shop/e")
    listed = told(node, "queue", "exchange", "list", "--prefix", "@shop/")
    assert listed["exchanges"][0]["bindings"] == 1
    publish = ("exchange", "publish", "@shop/e", "order.paid", "7", "--headers", '{"n": 1}')
    assert told(node, "queue", *publish)["queues"] == 1
    with pika.BlockingConnection(pika.ConnectionParameters(*node.amqp, "shop")) as connection:
        _, properties, body = connection.channel().basic_get("q", auto_ack=True)
    assert (properties.headers, body) == ({"n": 1}, b"7")
    assert told(node, "queue", "exchange", "unbind", *binding)["removed"]
    assert b"dropped" in queue(node, *publish, code=CHECK_FAILED)
    assert b"delete them first" in queue(node, "vhost", "delete", "shop", code=USAGE)
    queue(node, "exchange", "delete", "@shop/e")
    queue(node, "delete", "@shop/q")
    assert told(node, "queue", "vhost", "delete", "shop")["removed"]
