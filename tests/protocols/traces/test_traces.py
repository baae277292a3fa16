"""A trace travels through calls, queues, topics and flows, and its spans reach a collector."""
import os
import ssl

import confluent_kafka
import pika
import pytest
from _backend import Site
from _calls import service
from _cli import asterias, finished
from _cluster import run
from _flows import definition, ended
from _http import Http
from _locks import surely
from _mqtt import Client
from _tap import PATIENCE, SHORT_PATIENCE, poll
from _tls import certificates
from _traces import (
    CLIENT,
    CONSUMER,
    FIRST_SPAN,
    PRODUCER,
    SECRET,
    SERVER,
    STATE,
    Collector,
    ancestry,
    attributes_of,
    context_of,
    journey,
    last_record_headers,
    message,
    new_trace,
    spans_in,
    taken_headers,
)

pytestmark = pytest.mark.together


@pytest.fixture(scope="module")
def collector():
    with Collector() as server:
        yield server


@pytest.fixture(scope="module")
def node(start_node, collector):
    options = [*collector.options, "--trace-sample-ratio", "0", "--trace-service-name", "edge"]
    options += ["--trace-headers", f"Authorization=Bearer%20{SECRET}"]
    node = start_node(options=options, shards=2, proxy=True, amqp=True, mqtt=True, kafka=True)
    for command in "QUEUE.LIST", "FLOW.LIST":  # they create the keyspaces
        surely(node, command)
    return node


def ping(node):
    """Makes one span, and returns its trace."""
    trace, headers = new_trace()
    Http(node, **headers).call("PING")
    return trace


def test_one_trace_goes_through_a_call_a_queue_a_topic_and_a_flow(node, collector):
    trace, headers = new_trace()
    record, seen = journey(node, headers)
    contexts = [record, *seen]
    assert {one["tracestate"] for one in contexts} == {STATE}

    def lines():
        return [ancestry(collector.spans(trace), one["traceparent"]) for one in contexts]

    shop = ["POST /", "POST shop"]
    mailer = [*shop, "POST /v1/command", "send orders", "process orders", "POST mailer"]
    flow = [*mailer, "POST /v1/command", "start order"]
    bank = [*flow, "step order/pay", "POST bank"]
    found = poll(lines, SHORT_PATIENCE, "all spans", ignoring=KeyError)
    assert found == [[*flow, "step order/log", "send events"], shop, mailer, bank, bank]

    spans = collector.spans(trace)
    named = {one.name: one for one in spans}
    kinds = [named[name].kind for name in ("POST /", "POST shop", "send orders", "process orders")]
    assert kinds == [SERVER, CLIENT, PRODUCER, CONSUMER]
    assert named["POST /"].attributes["http.response.status_code"] == 200
    assert named["send events"].attributes["messaging.destination.name"] == "events"
    assert sorted(one.has_failed for one in spans if one.name == "step order/pay") == [False, True]
    assert SECRET.encode() not in b"".join(collector.accepted)

    request = collector.seen[-1]
    assert (request.target, request.headers["Authorization"]) == ("/v1/traces", f"Bearer {SECRET}")
    resource = message(message(message(request.body)[1][0])[1][0])
    assert attributes_of(resource[1])["service.name"] == "edge"
    assert SECRET not in repr(node.call("CONFIG", "GET", "*")) + node.log()


def test_only_a_sampled_parent_is_recorded_at_the_ratio_0(node, collector):
    unsampled, headers = new_trace("00")
    site = Site(node, "quiet")
    with site.add() as backend:
        site.route()
        for given in headers, {}, {"traceparent": "wrong", "tracestate": STATE}:
            assert site.ask(**given).status == 200
    kept, *fresh = [context_of(one.headers) for one in backend.seen]
    assert kept == headers
    assert [(len(one), one["traceparent"][-3:]) for one in fresh] == [(1, "-00")] * 2
    collector.await_spans(ping(node), 1)
    for trace in unsampled, *(one["traceparent"].split("-")[1] for one in fresh):
        assert collector.spans(trace) == []


def test_a_message_keeps_its_own_context_also_as_a_dead_letter(node, collector):
    trace, headers = new_trace()
    surely(node, "QUEUE.CREATE", "own", "DEADLETTER", "dead")
    with pika.BlockingConnection(pika.ConnectionParameters(*node.amqp)) as connection:
        connection.channel().basic_publish("", "own", b"", pika.BasicProperties(headers=headers))
    with service(node, "picky", lambda seen: (422, {}, b"")) as seen:
        asterias(node, "service", "deliver", "own", "--queue", "own", "--service", "picky")
        assert context_of(taken_headers(node, "dead")) == headers
    spans = collector.await_spans(trace, 2)
    assert ancestry(spans, seen[0].headers["traceparent"]) == ["process own", "POST picky"]
    assert [one.attributes["error.type"] for one in spans] == ["422", "422"]

    other = Http(node, **new_trace()[1])
    pairs = [word for pair in headers.items() for word in ("HEADER", *pair)]
    surely(node, "TOPIC.CREATE", "own", "PARTITIONS", 1)
    other.call("TOPIC.APPEND", "own", "v", *pairs)
    assert last_record_headers(node, "own") == headers


def test_a_record_at_its_limit_loses_its_context_and_is_not_refused(node):
    _, headers = new_trace()
    surely(node, "TOPIC.CREATE", "tight", "PARTITIONS", 1, "SET", "max.message.bytes", 1000)
    asterias(node, "mqtt", "feed", "tight", "tight", "--topic", "tight")
    for size, expected in (10, set(headers)), (900, set()):
        Http(node, **headers).call("TOPIC.APPEND", "tight", "x" * size)
        assert set(last_record_headers(node, "tight")) == expected
    own = ("HEADER", "traceparent", headers["traceparent"])
    assert isinstance(surely(node, "TOPIC.APPEND", "tight", "x" * 900, *own), Exception)
    assert Client(node.mqtt).publish("tight", "x" * 900, UserProperty=[*headers.items()]) == 0
    poll(
        lambda: len(Http(node).call("TOPIC.READ", "tight", "FROM", 0)["records"]) == 3,
        SHORT_PATIENCE,
        "feed",
    )


def test_mqtt_and_kafka_and_the_command_line_carry_the_context(node, tmp_path):
    _, headers = new_trace()
    surely(node, "TOPIC.CREATE", "fed", "PARTITIONS", 1)
    asterias(node, "mqtt", "feed", "q", "t", "--queue", "fed")
    asterias(node, "mqtt", "feed", "t", "t", "--topic", "fed")
    properties = {"ContentType": "a/b", "UserProperty": [("x", "y"), *headers.items()]}
    assert Client(node.mqtt).publish("t", "v", **properties) == 0
    assert taken_headers(node, "fed") == {"mqtt-topic": "t", **headers}
    settings = {"bootstrap.servers": "%s:%d" % node.kafka, "group.id": "g"}
    consumer = confluent_kafka.Consumer(settings | {"fetch.wait.max.ms": 10})
    consumer.assign([confluent_kafka.TopicPartition("fed", 0, 0)])
    assert {name: value.decode() for name, value in consumer.poll(30).headers()} == headers
    consumer.close()

    variables = os.environ | {name.upper(): value for name, value in headers.items()}
    asterias(node, "queue", "put", "typed", "v", env=variables)
    assert taken_headers(node, "typed") == headers
    (tmp_path / "f.toml").write_text('[[step]]\nname = "s"\nqueue = "typed"\nbody = "v"')
    asterias(node, "flow", "run", tmp_path / "f.toml", "--id", "traceparent", env=variables)
    assert taken_headers(node, "typed")["traceparent"][:35] == headers["traceparent"][:35]
    _, other = new_trace()
    with service(node, "typed") as seen:
        given = f"traceparent: {other['traceparent']}"
        asterias(node, "call", "typed", "-H", given, env=variables)
    assert seen[0].headers["traceparent"][:35] == other["traceparent"][:35]
    assert "tracestate" not in seen[0].headers


def test_a_retry_with_another_context_is_the_same_request(node):
    for _ in range(2):
        Http(node, idempotency_key="k", **new_trace()[1]).call("QUEUE.PUT", "once", "v")
    assert Http(node).call("QUEUE.INFO", "once")["put"] == 1


@pytest.mark.parametrize("prefer", ["", "respond-async"])
def test_a_call_over_the_http_port_has_one_parent(node, collector, prefer):
    trace, headers = new_trace()
    name = "queued" if prefer else "direct"
    with service(node, name) as seen:
        Http(node, prefer=prefer, **headers).ask("POST", f"/v1/call/{name}/", "v")
        (parent,) = poll(lambda: seen, SHORT_PATIENCE, "the call")[0].headers.get_all("traceparent")
    between = ["start queued", "step queued/call"] if prefer else []
    spans = collector.await_spans(trace, 2 + len(between))
    assert ancestry(spans, parent) == ["POST /v1/call/*", *between, f"POST {name}"]


def test_a_batch_is_sent_again_only_if_otlp_allows_it(node, collector):
    def dropped():
        return node.metric("asterias_trace_spans_dropped_total")

    collector.troubles += [lambda handler: handler.raw(), lambda handler: handler.answer(503)]
    assert len(collector.await_spans(ping(node), 1)) == 1
    assert (node.metric("asterias_trace_export_retries_total"), dropped()) == (2, 0)
    one_rejected = bytes.fromhex("0a020801")
    for count, answer in enumerate([(200, one_rejected), (401, SECRET.encode())], 1):
        collector.troubles.append(lambda handler: handler.answer(*answer))
        trace = ping(node)
        poll(lambda: dropped() == count, SHORT_PATIENCE, "the dropped span")
    collector.await_spans(ping(node), 1)
    assert collector.spans(trace) == []
    why = finished(node, "why", "--json").stdout.decode()
    assert "trace-export" in why and "401" in why and SECRET not in why


def test_without_a_collector_the_context_travels_unchanged_and_outlives_a_restart(start_cluster):
    cluster = start_cluster(nodes=1)
    node, (_, headers) = cluster.nodes[0], new_trace()
    steps = definition(
        {"queue": "first", "body": "v", "compensation": {"queue": "undone", "body": "v"}},
        {"signal": "never"},
    )
    start = "FLOW.START", "f", steps, "ID", "r"
    poll(lambda: Http(node, **headers).command(*start).status == 200, PATIENCE, "the start")
    surely(node, "QUEUE.LIST")
    assert taken_headers(node, "first") == headers
    cluster.restart(node)
    surely(node, "FLOW.CANCEL", "f", "r")
    assert ended(node, "f")["state"] == "compensated"
    assert taken_headers(node, "undone") == headers


def test_a_stopping_node_sends_its_last_spans_over_mutual_tls(start_cluster, tmp_path):
    certificates(tmp_path, "node")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=tmp_path / "ca.crt")
    tls.load_cert_chain(tmp_path / "server.crt", tmp_path / "server.key")
    tls.verify_mode = ssl.CERT_REQUIRED
    with Collector(tls) as collector:
        options = [*collector.options[:2], "--trace-delay", "1min"]
        for name, file in ("ca", "ca.crt"), ("cert", "node.crt"), ("key", "node.key"):
            options += [f"--trace-{name}", str(tmp_path / file)]
        node = start_cluster(nodes=1, options=options).nodes[0]
        trace = ping(node)
        Http(node).call("PING")
        assert node.terminate() == 0
    child, root = [one for body in collector.accepted for one in spans_in(body)]
    assert (child.trace, child.parent, root.parent) == (trace, FIRST_SPAN, "")


@pytest.mark.parametrize(
    "name, value",
    [("endpoint", f"http://u:{SECRET}@localhost"), ("headers", SECRET), ("sample-ratio", "2")],
)
def test_a_wrong_setting_is_named_and_not_shown(name, value):
    done = run("config", f"--trace-{name}", value, code=2)
    assert f"trace-{name}" in done.stderr and SECRET not in done.stdout + done.stderr
