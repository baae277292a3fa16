"""Queues over HTTP, and what operators see of them: `why`, and the page for Prometheus."""
import base64
import json
import re
import shutil
import subprocess

import pika
import pytest
from _amqp import await_depth, confirming, connect
from _cluster import fetch
from _http import Http
from _locks import LONG, surely
from _tap import PATIENCE, poll
from _users import add_user, close, http_as


@pytest.fixture(scope="module")
def node(start_node):
    node = start_node(amqp=True)
    surely(node, "QUEUE.LIST")  # creates the keyspace
    return node


def post(node, route, **members):
    return Http(node).ask("POST", f"/v1/{route}", json.dumps(members))


def get(node, route):
    return Http(node).ask("GET", f"/v1/{route}")


def put(node, query, body, **headers):
    return Http(node).ask("POST", f"/v1/queue/put?name={query}", body, **headers)


def take(node, name, **members):
    return post(node, "queue/take", name=name, lease_ms=LONG, **members).ok()["messages"]


def test_a_message_keeps_its_bytes_and_properties_until_it_is_acknowledged(node):
    body = bytes(range(256)) * 20
    first = put(node, "a&dedup=7&headers=%7B%22n%22:1%7D", body, content_type="image/png").ok()
    assert put(node, "a&dedup=7", "again").ok()["result"] == first["result"]
    put(node, "a&priority=9", "").ok()
    empty, picture = take(node, "a", count=5)
    assert empty["body"] == "" and base64.b64decode(picture["body"]["base64"]) == body
    assert {"image/png", '{"n": 1}'} <= {
        value if isinstance(value, str) else json.dumps(value)
        for value in picture["properties"].values()
    }
    receipts = [empty["receipt"], picture["receipt"]]
    assert post(node, "queue/extend", name="a", receipt=receipts[0], lease_ms=LONG).ok()
    assert post(node, "queue/ack", name="a", receipt=receipts).ok()["result"] == 2
    post(node, "queue/ack", name="a", receipt=receipts[0]).refused(410, "NOLEASE")
    assert take(node, "a") == take(node, "a", wait_ms=0) == take(node, "a", wait_ms=20) == []
    assert get(node, "queue/info?name=a").ok()["acked"] == 2


def test_a_take_waits_for_a_message_and_a_dead_letter_goes_back(node):
    waiter = Http(node)
    waiter.send("POST", "/v1/queue/take", json.dumps({"name": "b", "wait_ms": LONG}))
    put(node, "b&delay_ms=100", "late").ok()
    (message,) = waiter.answer().ok()["messages"]
    post(node, "queue/nack", name="b", receipt=message["receipt"], dead=True).ok()
    (dead,) = get(node, "queue/peek?name=b:dead").ok()["messages"]
    assert [(one["queue"], one["reason"]) for one in dead["history"]] == [("b", "rejected")]
    assert post(node, "queue/retry", name="b:dead").ok()["result"] == 1
    assert post(node, "queue/purge", name="b").ok()["result"] == 1
    post(node, "queue/delete", name="b").ok()
    get(node, "queue/info?name=b").refused(404, "no queue 'b'")


def test_refusals_have_their_statuses(node):
    post(node, "queue/create", name="c", max_length=1).ok()
    put(node, "c", "one").ok()
    put(node, "c", "two").refused(429, "FULL")
    put(node, "c", bytes(16 * 2**20 + 1)).refused(413, "bytes-max")
    put(node, "@nowhere/c", "one").refused(404, "vhost 'nowhere'")
    put(node, "c&dealy_ms=1", "one").refused(400, "'dealy_ms' is unknown")
    post(node, "queue/ack", name="c", receipt=[]).refused(400, "receipt takes")
    post(node, "queue/take").refused(400, "name is missing")
    post(node, "queue/create", name="d", arguments={"x-max-age": [1]}).refused(400, "'x-max-age'")
    with pika.BlockingConnection(pika.ConnectionParameters(*node.amqp)) as connection:
        connection.channel().queue_declare("mine", exclusive=True)
        post(node, "queue/take", name="mine").refused(423, "LOCKED")


def test_an_exchange_routes_and_lists_come_in_pages(node):
    def pages(route, what):
        page = get(node, f"{route}&limit=2").ok()
        last = get(node, f"{route}&limit=2&after={page['next']}").ok()
        assert last["next"] is None
        return page[what] + last[what]

    post(node, "vhost/create", name="shop").ok()
    post(node, "exchange/create", name="@shop/e", type="headers").ok()
    for n in range(3):
        post(node, "queue/create", name=f"@shop/{n}").ok()
        ends = {"name": "@shop/e", "destination": f"@shop/{n}", "pattern": ""}
        post(node, "exchange/bind", **ends, arguments={"n": n}).ok()
    publish = "/v1/exchange/publish?name=@shop/e&routing_key=&headers=%7B%22n%22:2%7D"
    assert Http(node).ask("POST", publish, "x").ok()["result"] == 1
    assert [one["ready"] for one in pages("queue/list?prefix=@shop/", "queues")] == [0, 0, 1]
    bindings = pages("exchange/bindings?name=@shop/e", "bindings")
    assert [one["arguments"] for one in bindings] == [{"n": n} for n in range(3)]
    assert get(node, "vhost/list").ok()["vhosts"] == ["/", "shop"]
    assert post(node, "exchange/unbind", **ends, arguments={"n": 2}).ok()["result"] == 1
    assert Http(node).ask("POST", publish, "x").ok()["result"] == 0


@pytest.mark.cluster(nodes=1)
@pytest.mark.cluster(nodes=1, amqp=True)
def test_a_message_on_its_way_through_delays_is_no_dead_letter_to_report(cluster):
    (node,) = cluster.nodes
    with connect(node.amqp) as connection:
        channel = confirming(connection)
        for name, following in ("first", "second"), ("second", "tasks"), ("work", "failed"):
            onward = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": following}
            delay = {"x-message-ttl": 600_000} if name == "second" else {}
            channel.queue_declare(name, durable=True, arguments=onward | delay)
        channel.queue_declare("failed", durable=True)
        channel.basic_publish("", "work", b"fails")
        channel.basic_reject(channel.basic_get("work")[0].delivery_tag, requeue=False)
        channel.basic_publish("", "first", b"later", pika.BasicProperties(expiration="1"))
        for name in "second", "failed":
            await_depth(channel, name, 1)

    def findings():
        return [one for one in get(node, "why").ok()["findings"] if "queue 'failed'" in one["what"]]

    (finding,) = poll(findings, PATIENCE, "the real dead letter")
    assert "second" not in finding["what"] and "purge" not in finding["next"]
    page = fetch(node.http, "/metrics/queues")
    assert re.findall(r'_is_delay{queue="(.*)"} 1', page) == ["first", "second"]


def test_operators_see_each_queue_and_its_troubles(cluster):
    node = cluster.nodes[0]

    def finding(words):
        def found():
            findings = get(node, "why").ok()["findings"]
            return [one for one in findings if words in one["what"]]

        return poll(found, PATIENCE, f"why says {words!r}")[0]

    assert "{" not in fetch(node.http, "/metrics/queues")
    get(node, "why").ok()
    assert "@queues" not in get(node, "keyspace").ok().body.decode()
    surely(node, "QUEUE.CREATE", "jobs", "MAXLEN", 1)
    assert "@queues" in get(node, "keyspace").ok().body.decode()
    put(node, "jobs", "one").ok()
    post(node, "queue/nack", name="jobs", receipt=take(node, "jobs")[0]["receipt"], dead=True).ok()
    put(node, "jobs", "two").ok()
    assert "queue retry" in finding("dead letters wait in queue 'jobs:dead' (1 message)")["next"]
    assert finding("refused at the limit of queue 'jobs'")["severity"] == "warning"

    for name in (b'"\n\xff', rb'"\n\xff'):
        surely(node, "QUEUE.CREATE", name)
    page = fetch(node.http, "/metrics/queues")
    assert len(set(re.findall(r"^asterias_queue_ready\{.*", page, re.M))) == 4
    assert 'asterias_queue_ready{queue="jobs"} 1\n' in page
    assert 'asterias_queue_dead_total{queue="jobs"} 1\n' in page
    assert re.search(r'^asterias_queue_oldest_seconds\{queue="jobs"\} \d+\.\d{3}$', page, re.M)
    if shutil.which("promtool"):
        subprocess.run(["promtool", "check", "metrics"], input=page.encode(), check=True)

    cluster.keyspace("set", "@queues", "--bytes-max", "1MiB")
    for size in (300_000, 20_000, 2000):  # `why` reports only a keyspace that is nearly full
        poll(
            lambda n=size: put(node, "large", bytes(n)).status == 507,
            PATIENCE,
            "the quota is reached",
        )
    advice = finding("reached its maximum size")["next"]
    assert "keyspace set @queues" in advice and "--evict" not in advice

    close(cluster)
    add_user(node, "ann", "--role", "reader", "--keys", "jobs:*")
    page = http_as(node, "ann").ask("GET", "/metrics/queues").ok().body.decode()
    assert set(re.findall(r'queue="(.*)"', page)) == {"jobs:dead"}
