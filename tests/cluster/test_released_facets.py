"""A cluster of each release is upgraded, and then serves every facet beside its old data.

Each function of FACETS writes through one node, pauses at its `yield` while all nodes are killed,
and reads through another one. `./dev soak released_sql` does the same for PostgreSQL.
"""
import _amqp
import _s3
import confluent_kafka
import dns.message
import dns.query
import etcd3
import pytest
import redis
from _cli import asterias
from _cluster import PATIENT, fetch_json
from _locks import lease, next_token, surely
from _released import RELEASES, Released, content, differences
from _tap import PATIENCE, poll
from paho.mqtt import publish, subscribe

pytestmark = pytest.mark.long

DATABASE = 13  # the releases have no keys in it


def keys(writer, reader, _):
    asterias(writer, "keyspace", "create", "merged", "--mode", "ap")
    with redis.Redis(*writer.resp, DATABASE) as client:
        client.xadd("stream", {"item": "tea"}, "1-1")
        client.eval("redis.call('HSET', KEYS[1], 'item', 'tea')", 1, "hash")
    assert surely(writer, "SADD", "merged:set", "tea") in (0, 1)
    yield
    with redis.Redis(*reader.resp, DATABASE) as client:
        assert client.xrange("stream") == [(b"1-1", {b"item": b"tea"})]
        assert client.hgetall("hash") == {b"item": b"tea"}
    poll(lambda: surely(reader, "SMEMBERS", "merged:set") == [b"tea"], PATIENCE, "the set")
    asterias(reader, "keyspace", "drop", "merged", "--force")


def locks(writer, reader, _):
    holder = lease(writer)
    token = surely(writer, "LOCK.ACQUIRE", "job", holder)
    yield
    assert surely(reader, "LOCK.TOKEN", "job", holder) == token
    surely(reader, "LEASE.REVOKE", holder)
    assert int(next_token(reader, "job")) > int(token)


def etcd(writer, reader, _):
    with etcd3.client(*writer.etcd) as client:
        client.put("item", "tea")
    yield
    with etcd3.client(*reader.etcd) as client:
        assert client.get("item")[0] == b"tea"


def queues(writer, reader, _):
    with _amqp.connect(writer.amqp) as connection:
        channel = _amqp.confirming(connection)
        channel.queue_declare("jobs", durable=True)
        channel.basic_publish("", "jobs", b"tea")
    yield
    with _amqp.connect(reader.amqp) as connection:
        assert connection.channel().basic_get("jobs", auto_ack=True)[2] == b"tea"


def devices(writer, reader, _):
    publish.single("item", "tea", qos=1, retain=True, hostname=writer.host, port=writer.mqtt[1])
    yield
    assert subscribe.simple("item", hostname=reader.host, port=reader.mqtt[1]).payload == b"tea"


def topics(writer, reader, _):
    producer = confluent_kafka.Producer({"bootstrap.servers": "%s:%d" % writer.kafka})
    producer.produce("sales", b"tea")
    assert producer.flush(PATIENCE) == 0
    del producer  # it has no close()
    yield
    group = {"group.id": "books", "auto.offset.reset": "earliest"}
    consumer = confluent_kafka.Consumer({"bootstrap.servers": "%s:%d" % reader.kafka, **group})
    consumer.subscribe(["sales"])
    message = consumer.poll(PATIENCE)
    consumer.close()
    assert message.value() == b"tea"


def files(writer, reader, _):
    body = b"tea" * 500_000  # two chunks
    client = _s3.client(writer)
    client.create_bucket(Bucket="photos")
    client.put_object(Bucket="photos", Key="item", Body=body)
    yield
    assert _s3.client(reader).get_object(Bucket="photos", Key="item")["Body"].read() == body


def services(writer, reader, _):
    asterias(writer, "service", "register", "web", "%s:%d" % writer.http)
    asterias(writer, "route", "add", "web", "--service", "web")
    yield
    query = dns.message.make_query("web.service.asterias.", "SRV")

    def records():
        return dns.query.tcp(query, reader.host, PATIENCE, reader.dns[1]).answer

    assert poll(records, PATIENCE, "the name")[0][0].port == writer.http[1]
    status = poll(lambda: fetch_json(reader.proxy, "/status", PATIENCE), PATIENCE, "the route")
    assert status["node"] == writer.index + 1


def flows(writer, reader, folder):
    steps = '{name = "wait", signal = "go"}, {name = "send", queue = "mail", body = "tea"}'
    (folder / "order.toml").write_text(f"step = [{steps}]")
    asterias(writer, "flow", "start", folder / "order.toml", "--id", 7)
    yield
    asterias(reader, "flow", "signal", "order", 7, "go")
    asterias(reader, "flow", "wait", "order", 7)
    assert asterias(reader, "queue", "take", "mail", "--raw") == "tea"


def programs(writer, reader, _):
    assert asterias(writer, "run", "--name", "hello", "--", "echo", "tea") == "tea\n"
    yield
    assert "tea" in asterias(reader, "logs", "hello")


FACETS = (keys, locks, etcd, queues, devices, topics, files, services, flows, programs)


@pytest.mark.parametrize("archive, name", RELEASES, ids=[archive.name for archive, _ in RELEASES])
def test_an_upgraded_cluster_serves_every_facet_and_keeps_its_data(archive, name, tmp_path):
    cluster = Released(archive, name)
    for node in cluster.nodes:
        node.open_doors("etcd", "dns", "amqp", "mqtt", "kafka", "proxy", "s3")
        node.options = [*node.options, "--jobs", "--jobs-nice", "0", *PATIENT]
    with cluster:
        cluster.finalize()
        writer, _, reader = cluster.nodes
        uses = [facet(writer, reader, tmp_path) for facet in FACETS]
        for use in uses:
            next(use)
        cluster.expect_alive()
        cluster.restart(*cluster.nodes)
        for use in uses:
            next(use, None)
        assert differences(reader, content(archive, name)) == []
        asterias(reader, "verify")  # the other copies are equal
        cluster.expect_alive()
