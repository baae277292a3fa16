"""Records, transactions and consumer groups of Kafka."""
import logging
import uuid
from typing import Any

import _kafka
import pytest
from _cluster import Cluster, Node
from _tap import PATIENCE, poll
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from samples.sample import ITEMS, Sample, patiently


class KafkaSample(Sample):
    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.settings = {
            "bootstrap.servers": _kafka.servers(node),
            "reconnect.backoff.max.ms": 100,
            "logger": logging.getLogger("librdkafka"),
        }
        if secrets := self.secrets:
            self.settings |= {
                "security.protocol": "SASL_SSL",
                "ssl.ca.location": str(secrets.ca),
                "sasl.mechanism": "SCRAM-SHA-256",
                "sasl.username": secrets.user,
                "sasl.password": secrets.password,
            }

    def create(self, *topics: str) -> None:
        with _kafka.Wire(self.node, self.secrets and self.secrets.tls()) as wire:
            if self.secrets:
                assert wire.log_in(self.secrets.user, self.secrets.password) == 0
            for topic in topics:
                wire.create(name=topic)

    def committed(self, topic: str) -> set[str]:
        return {message.value().decode() for message in _kafka.read_all(self.settings, topic)}


def send(producer: Any, topic: str, value: str) -> None:
    reports = []
    producer.produce(topic, value, on_delivery=lambda error, _: reports.append(error))
    producer.flush(PATIENCE)
    if reports != [None]:
        raise ConnectionError(reports)


def is_out_of_range(error: Any) -> bool:
    return error is not None and error.code() == KafkaError._AUTO_OFFSET_RESET


class Topics(KafkaSample):
    keyspaces = ("@topics", "@consumers")

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.producer: Any = None
        self.follower: Any = None

    def prepare(self) -> None:
        self.create("items", "payments", "numbered")

    # A producer that has had a fatal error is replaced, as its application would do.
    def write(self, item: str) -> None:
        producer, self.producer = self.producer, None
        if producer is None:
            producer = Producer(self.settings | {"enable.idempotence": True})
        send(producer, "items", item)
        self.producer = producer

    def silent_refusals(self) -> float:
        return sum(one.metric("asterias_kafka_refused_batches_total") for one in self.cluster.nodes)

    def read(self) -> set[str]:
        return self.committed("items")

    # The follower keeps its position over the event, and has to receive the next record.
    def numbers(self) -> dict[str, int]:
        if self.follower is None:
            terms = {"group.id": "follower", "auto.offset.reset": "error"}
            self.follower = Consumer(self.settings | terms | {"enable.auto.commit": False})
            self.closing.callback(self.follower.close)
            self.follower.assign([TopicPartition("numbered", 0, 0)])
        value = uuid.uuid4().hex
        send(Producer(self.settings), "numbered", value)

        def received() -> Any:
            message = self.follower.poll(0.1)
            if message is None or message.value() != value.encode():
                assert message is None or not is_out_of_range(message.error())
                return None
            return [message.offset()]

        return {"offset": poll(received, PATIENCE, "the record")[0]}

    def hold(self, seconds: int) -> None:
        terms = {"transactional.id": "payer", "transaction.timeout.ms": 1000 * seconds}
        self.payer, self.payments = Producer(self.settings | terms), 0
        self.payer.init_transactions(PATIENCE)
        self.begin()

    def begin(self) -> None:
        self.payments += 1
        self.payer.begin_transaction()
        send(self.payer, "payments", str(self.payments))

    def renew(self) -> None:
        self.payer.commit_transaction(PATIENCE)
        self.begin()

    def finish(self) -> None:
        self.payer.commit_transaction(PATIENCE)
        self.expect_payments(self.payments)

    def expect_payments(self, count: int) -> None:
        wanted = {str(number + 1) for number in range(count)}
        poll(lambda: self.committed("payments") >= wanted, PATIENCE, "the payments")
        assert self.committed("payments") == wanted

    def expect_aborted(self) -> None:
        with pytest.raises(KafkaException):
            self.payer.commit_transaction(PATIENCE)
        self.expect_payments(self.payments - 1)


class Groups(KafkaSample):
    """An item is a group that has committed an offset."""

    keyspaces = ("@consumers",)

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.groups = {item: self.consumer(item) for item in ITEMS}

    def consumer(self, group: str) -> Any:
        consumer = Consumer(self.settings | {"group.id": group, "enable.auto.commit": False})
        self.closing.callback(consumer.close)
        return consumer

    def prepare(self) -> None:
        self.create("consumed")

    def write(self, item: str) -> None:
        self.groups[item].commit(offsets=[TopicPartition("consumed", 0, 0)], asynchronous=False)

    def read(self) -> set[str]:
        def has_offset(item: str) -> bool:
            (found,) = self.groups[item].committed([TopicPartition("consumed", 0)], PATIENCE)
            if found.error:
                raise KafkaException(found.error)
            return bool(found.offset == 0)

        return set(filter(has_offset, ITEMS))

    # The session has its default of 45 s. librdkafka gives a shorter one up by itself in a pause.
    def hold(self, seconds: int) -> None:
        self.member, self.assignments = self.consumer("members"), list[object]()
        self.member.subscribe(["consumed"], on_assign=lambda _, got: self.assignments.append(got))
        poll(lambda: self.member.poll(0) or self.assignments, PATIENCE, "an assignment")

    def renew(self) -> None:
        self.member.poll(0)
        assert len(self.assignments) == 1

    def finish(self) -> None:
        offsets = [TopicPartition("consumed", 0, 0)]
        patiently(lambda: self.member.commit(offsets=offsets, asynchronous=False))
        self.renew()
