"""An application with clients that use only its printed variables."""
import contextlib
import urllib.parse

import _etcd
import _kafka
import _mqtt
import _s3
import pika
from _resp import attempt
from _tap import PATIENCE, poll
from _users import order

KINDS = "key", "queue", "topic", "file"


class App:
    def __init__(self, node, name, *options, verb="create"):
        self.node, self.name = node, name
        self.variables = order(node, "app", verb, name, *options)["variables"]
        self.password = urllib.parse.urlsplit(self.variables["REDIS_URL"]).password
        key = self.variables["AWS_ACCESS_KEY_ID"], self.variables["AWS_SECRET_ACCESS_KEY"]
        self.s3 = _s3.client(node, key, attempts=1)
        self.redis = self.connect()

    def connect(self):
        client = self.node.resp_client()
        assert client.call("AUTH", self.name, self.password) == "OK"
        return client

    def amqp(self):
        return pika.BlockingConnection(pika.URLParameters(self.variables["AMQP_URL"]))

    def etcd(self):
        routes, login = _etcd.Routes(self.node.etcd), (self.name, self.password)
        token = poll(lambda: routes.login(*login), PATIENCE, "a token", ignoring=_etcd.Refused)
        return _etcd.Routes(self.node.etcd, token)

    def mqtt(self):
        return _mqtt.eventually(self.node.mqtt, login=(self.name, self.password))

    @contextlib.contextmanager
    def kafka(self):
        with _kafka.Wire(self.node) as wire:
            assert wire.log_in(self.name, self.variables["KAFKA_SASL_PASSWORD"]) == 0
            yield wire

    def script(self, text):
        return attempt(self.redis, "EVAL", text, 0)

    def row(self):
        return order(self.node, "app", "list", self.name)["applications"][0]

    def fill(self, size):
        """Stores `size` bytes of each kind, and waits until they are measured."""
        data = size * b"x"
        self.redis.call("SET", "large", data)
        self.redis.call("QUEUE.PUT", f"@{self.name}/jobs", data)
        self.redis.call("EXCHANGE.CREATE", f"@{self.name}/events", "fanout")
        with self.kafka() as wire:
            topic = wire.create(name=self.variables["KAFKA_TOPIC_PREFIX"] + "log")
            poll(lambda: wire.produce(topic, _kafka.batch(data))[0] == 0, PATIENCE, "a record")
        self.s3.put_object(Bucket=self.variables["S3_BUCKET"], Key="a/b", Body=data)

        def measured():
            row = self.row()
            return all(row.get(f"{kind}_bytes", 0) >= size for kind in KINDS) and row

        return poll(measured, PATIENCE, "the sizes")
