"""Unmodified clients produce, consume and administer topics, also while nodes are killed."""
import contextlib

import confluent_kafka
import kafka
import pytest
from _kafka import Wire, kcat, new_name, read_all, servers, serving_topics
from _tap import PATIENCE, poll
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic
from kafka.protocol.admin import DeleteTopicsRequest


def new_topic(node, partitions=1, settings=None):
    with Wire(node) as wire:
        return wire.create(partitions, settings)


def test_kcat_creates_a_topic_and_reads_it_at_another_node(nodes):
    topic = new_name()
    kcat(nodes[:1], "-P", "-t", topic, "-K:", "-H", "from=test", stdin="a:1\nb:2\n")
    read = kcat(nodes[1:], "-C", "-t", topic, "-e", "-f", "%o %k %s %h\n")
    assert read == "0 a 1 from=test\n1 b 2 from=test\n"


@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_each_client_reads_what_the_other_has_compressed(nodes, codec):
    topic, address = new_topic(nodes[0]), servers(*nodes)
    values = [b"%d" % number + 1000 * b"x" for number in range(100)]
    first = confluent_kafka.Producer(
        {"bootstrap.servers": address, "compression.type": codec, "enable.idempotence": True}
    )
    for value in values:
        first.produce(topic, value)
    assert first.flush(PATIENCE) == 0
    with contextlib.closing(
        kafka.KafkaProducer(bootstrap_servers=address, compression_type=codec, api_version=(2, 4))
    ) as second:
        sent = [second.send(topic, value) for value in values]
        assert [one.get(PATIENCE).offset for one in sent] == list(range(100, 200))
    assert [one.value() for one in read_all({"bootstrap.servers": address}, topic)] == 2 * values
    with contextlib.closing(
        kafka.KafkaConsumer(
            topic,
            bootstrap_servers=address,
            auto_offset_reset="earliest",
            api_version=(2, 4),
            consumer_timeout_ms=1000 * PATIENCE,
        )
    ) as consumer:
        assert [next(consumer).value for _ in range(200)] == 2 * values


def test_the_admin_client_of_librdkafka_manages_a_topic(nodes):
    admin, topic = AdminClient({"bootstrap.servers": servers(nodes[2])}), new_name()

    def result(futures):
        return next(iter(futures.values())).result(PATIENCE)

    result(admin.create_topics([NewTopic(topic, 2, 3, config={"retention.bytes": "9000000"})]))
    result(admin.create_partitions([NewPartitions(topic, 12)]))
    with pytest.raises(confluent_kafka.KafkaException, match="none can be taken away"):
        result(admin.create_partitions([NewPartitions(topic, 3)]))
    assert len(admin.list_topics(timeout=PATIENCE).topics[topic].partitions) == 12
    result(admin.alter_configs([ConfigResource("topic", topic, {"retention.ms": "7200000"})]))
    shown = result(admin.describe_configs([ConfigResource("topic", topic)]))
    assert (shown["retention.ms"].value, shown["retention.ms"].is_default) == ("7200000", False)
    assert (shown["retention.bytes"].value, shown["retention.bytes"].is_default) == ("-1", True)
    assert result(admin.describe_configs([ConfigResource("broker", "1")]))["num.partitions"]
    result(admin.delete_topics([topic]))
    assert topic not in admin.list_topics(timeout=PATIENCE).topics


def test_every_node_says_that_a_missing_topic_is_unknown(nodes):
    names = ["a-missing", "z-missing", "no name"]
    for node in nodes:
        with Wire(node) as wire:
            answer = wire.ask(DeleteTopicsRequest[1](names, 30_000))
        assert answer.topic_error_codes == [(name, 3) for name in names]


def test_the_admin_client_of_kafka_python_manages_a_topic(nodes):
    topic = new_name()
    with contextlib.closing(kafka.KafkaAdminClient(bootstrap_servers=servers(*nodes))) as admin:
        admin.create_topics([kafka.admin.NewTopic(topic, 3, 1)])
        admin.create_partitions({topic: kafka.admin.NewPartitions(5)})
        assert len(admin.describe_topics([topic])[0]["partitions"]) == 5
        admin.delete_topics([topic])
        assert topic not in admin.list_topics()


def test_an_idempotent_producer_loses_and_repeats_nothing_while_leaders_are_killed():
    with serving_topics(3) as cluster:
        settings = {"bootstrap.servers": servers(*cluster.nodes), "reconnect.backoff.max.ms": 200}
        producer = confluent_kafka.Producer(settings | {"enable.idempotence": True, "linger.ms": 1})
        acknowledged, errors, sent = {}, [], [0] * 8

        def delivered(error, message):
            if error:
                errors.append(error)
            acknowledged[message.partition(), message.offset()] = message.value()

        def send_some():
            for index in range(8):
                for _ in range(10 if len(producer) < 2000 else 0):
                    value = b"%d" % sent[index]
                    producer.produce("first", value, partition=index, on_delivery=delivered)
                    sent[index] += 1
            producer.poll(0)

        def await_progress():
            goal = list(sent)
            places = {(index, goal[index] + 20) for index in range(8)}
            poll(lambda: send_some() or errors or places <= acknowledged.keys(), PATIENCE, "acks")

        for keyspace in ("@topics.1", "@topics.2"):
            await_progress()
            victim = cluster.leader(keyspace)
            send_some()
            victim.kill()
            await_progress()
            cluster.revive(victim)
        assert producer.flush(PATIENCE) == 0 and not errors
        read = {(m.partition(), m.offset()): m.value() for m in read_all(settings, "first", 8)}
        wanted = {(index, at): b"%d" % at for index in range(8) for at in range(sent[index])}
        assert read == acknowledged == wanted
