"""Queues, through the Redis port and through AMQP."""
from typing import Any

import _amqp
import pika
import pytest
from _cluster import Cluster, Node

from samples.sample import RedisSample, Sample, fields, patiently


class Queues(RedisSample):
    keyspaces = ("@queues",)

    def write(self, item: str) -> None:
        self.call("QUEUE.PUT", "items", item)

    def read(self) -> set[str]:
        return {fields(one)["body"] for one in self.call("QUEUE.PEEK", "items", "COUNT", 100)}

    def numbers(self) -> dict[str, int]:
        return {"message ID": int(self.call("QUEUE.PUT", "counted", ""))}

    def hold(self, seconds: int) -> None:
        self.lease_ms = 1000 * seconds
        patiently(lambda: self.call("QUEUE.PUT", "held", "work", "DEDUP", "once"))
        (taken,) = self.call("QUEUE.TAKE", "held", "LEASE", self.lease_ms)
        self.receipt = fields(taken)["receipt"]

    def renew(self) -> None:
        words = ("QUEUE.EXTEND", "held", self.receipt, self.lease_ms)
        patiently(lambda: self.unless("NOLEASE", *words))

    def finish(self) -> None:
        assert patiently(lambda: self.unless("NOLEASE", "QUEUE.ACK", "held", self.receipt)) == 1


class Amqp(Sample):
    keyspaces = ("@queues",)

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.connection: Any = None

    def connect(self, heartbeat: int = 0) -> Any:
        login: dict[str, Any] = {}
        if secrets := self.secrets:
            login = {"user": secrets.user, "password": secrets.password}
            login["ssl_options"] = pika.SSLOptions(secrets.tls(), self.node.host)
        connection = _amqp.connect(self.node.amqp, heartbeat=heartbeat, **login)
        self.closing.callback(self.close, connection)
        return connection

    @staticmethod
    def close(connection: Any) -> None:
        try:
            connection.close()
        except pika.exceptions.AMQPError:
            pass  # an event has ended it

    def channel(self) -> Any:
        if not (self.connection and self.connection.is_open):
            self.connection = self.connect()
        return _amqp.confirming(self.connection)

    def prepare(self) -> None:
        with self.channel() as channel:
            for name in ("amqp-items", "amqp-held"):
                channel.queue_declare(name, durable=True)

    def write(self, item: str) -> None:
        with self.channel() as channel:
            channel.basic_publish("", "amqp-items", item, mandatory=True)

    def silent_refusals(self) -> float:
        return self.node.metric("asterias_amqp_blocked_connections")

    def read(self) -> set[str]:
        with self.channel() as channel:
            bodies = list(iter(lambda: channel.basic_get("amqp-items")[2], None))
            channel.basic_nack(multiple=True)
        return {body.decode() for body in bodies}

    def hold(self, seconds: int) -> None:
        self.worker = _amqp.confirming(patiently(lambda: self.connect(heartbeat=seconds // 2)))
        self.worker.basic_publish("", "amqp-held", "work")
        self.tag = self.worker.basic_get("amqp-held")[0].delivery_tag

    def renew(self) -> None:
        assert _amqp.depth(self.worker, "amqp-held") == 0

    def finish(self) -> None:
        self.worker.basic_ack(self.tag)
        self.worker.connection.close()
        assert patiently(lambda: _amqp.depth(self.channel(), "amqp-held")) == 0

    def expect_aborted(self) -> None:
        with pytest.raises(pika.exceptions.AMQPError):
            self.worker.basic_ack(self.tag)
            self.renew()
        assert patiently(lambda: _amqp.next_message(self.channel(), "amqp-held"))[0].redelivered
