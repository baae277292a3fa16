"""Clients of the Kafka port for tests: real ones, and Wire, which sends single requests. Wire uses
the schemas of kafka-python, so that the port is not judged by our own reading of the protocol."""
import contextlib
import io
import itertools
import socket
import struct
import time
import uuid

import _kafka_messages
import confluent_kafka
from _cluster import PATIENT, Cluster, run
from _tap import PATIENCE, poll
from kafka.protocol import admin, fetch, metadata, offset, produce
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.memory_records import MemoryRecords
from kafka.record.util import calc_crc32c


def new_name(prefix="t"):
    return f"{prefix}-{uuid.uuid4().hex[:8]}"


def servers(*nodes):
    return ",".join("%s:%d" % node.kafka for node in nodes)


def batch(*values, key=None, codec=0, times=None, producer=-1, epoch=-1, sequence=-1):
    builder = DefaultRecordBatchBuilder(2, codec, False, producer, epoch, sequence, 1 << 30)
    for number, value in enumerate(values):
        builder.append(number, times[number] if times else int(time.time() * 1000), key, value, [])
    return bytes(builder.build())


def with_records(original, codec, records):
    """The batch with other bytes behind its header, and with the right length and checksum."""
    checked = struct.pack(">h", codec) + original[23:61] + records
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, calc_crc32c(checked)) + checked


def records_in(data):
    batches = iter(MemoryRecords(data).next_batch, None)
    return [record for one in batches for record in one]


def text(value):
    if value is None:
        return struct.pack(">h", -1)
    return struct.pack(">h", len(value)) + value.encode()


def framed(key, version, body=b"", correlation=0):
    request = struct.pack(">hhih4s", key, version, correlation, 4, b"test") + body
    return struct.pack(">i", len(request)) + request


def produce_request(topic, data, partition=0, acks=-1, version=7, timeout=30_000):
    first = [None] if version >= 3 else []
    return produce.ProduceRequest[version](*first, acks, timeout, [(topic, [(partition, data)])])


def fetch_request(topic, offsets, wait=0, least=1, most=1 << 24, each=1 << 20):
    """`offsets` is {partition: offset}."""
    partitions = [(partition, at, -1, each) for partition, at in offsets.items()]
    return fetch.FetchRequest[5](-1, wait, least, most, 0, [(topic, partitions)])


class Wire:
    def __init__(self, node, tls=None):
        self.socket = socket.create_connection(node.kafka, PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=node.host)
        self.input = self.socket.makefile("rb")
        self.sent, self.received = itertools.count(), itertools.count()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def frame(self, request):
        number = next(self.sent) if request.expect_response() else -1
        return framed(request.API_KEY, request.API_VERSION, request.encode(), number)

    def send(self, *requests):
        self.socket.sendall(b"".join(map(self.frame, requests)))

    def receive_bytes(self):
        """The body of the next response, which must be that of the next request."""
        length, correlation = struct.unpack(">ii", self.input.read(8))
        assert correlation == next(self.received)
        return self.input.read(length - 4)

    def receive(self, request):
        body = io.BytesIO(self.receive_bytes())
        response = request.RESPONSE_TYPE.decode(body)
        assert body.read() == b"", "the response is longer than its schema"
        return response

    def ask(self, request):
        self.send(request)
        return self.receive(request)

    def ask_bytes(self, key, version, body=b""):
        self.socket.sendall(framed(key, version, body, next(self.sent)))
        return self.receive_bytes()

    def call(self, api, version, **fields):
        """Sends a request that kafka-python lacks, with the names of messages.def. Structs are
        dicts in the request, and have attributes in the response. Missing fields are preset."""
        key, body = _kafka_messages.encode(api, version, fields)
        return _kafka_messages.decode(api, version, self.ask_bytes(key, version, body))

    def is_closed(self):
        with contextlib.suppress(ConnectionResetError):
            return self.input.read(1) == b""
        return True

    def log_in(self, name, password):
        assert self.ask(admin.SaslHandShakeRequest[1]("PLAIN")).error_code == 0
        token = f"\0{name}\0{password}".encode()
        return self.ask(admin.SaslAuthenticateRequest[1](token)).error_code

    def try_create(self, name, partitions=1, settings=None, copies=-1, validates=False):
        """Returns the error code and the message."""
        wanted = (name, partitions, copies, [], list((settings or {}).items()))
        answer = self.ask(admin.CreateTopicsRequest[3]([wanted], 30_000, validates))
        return answer.topic_errors[0][1:]

    def create(self, partitions=1, settings=None, name=None):
        name = name or new_name()
        poll(lambda: self.try_create(name, partitions, settings)[0] in (0, 36), PATIENCE, name)
        return name

    def describe(self, *names, creates=False):
        return self.ask(metadata.MetadataRequest[5](list(names) if names else None, creates))

    def produce(self, topic, data, partition=0, timeout=30_000):
        """Returns the error code and the base offset."""
        request = produce_request(topic, data, partition, timeout=timeout)
        return self.ask(request).topics[0][1][0][1:3]

    def fetch(self, topic, at=0, partition=0, **limits):
        """Returns the error code, the high watermark and the records."""
        answer = self.ask(fetch_request(topic, {partition: at}, **limits)).topics[0][1][0]
        return answer[1], answer[2], records_in(answer[-1])

    def offset_at(self, topic, at, partition=0):
        """Returns the error code, the time and the offset."""
        request = offset.OffsetRequest[2](-1, 0, [(topic, [(partition, at)])])
        return self.ask(request).topics[0][1][0][1:]


def wait_for_brokers(cluster):
    """Waits until the metadata of each node lists all nodes."""
    count = len(cluster.nodes)
    for node in cluster.nodes:
        with Wire(node) as wire:
            poll(lambda: len(wire.describe().brokers) == count, PATIENCE, "all brokers")


@contextlib.contextmanager
def serving_topics(nodes, **arguments):
    """A cluster for many tests, in which all groups of logs exist."""
    arguments.setdefault("options", PATIENT)
    with Cluster(nodes=nodes, kafka=True, **arguments) as cluster:
        with Wire(cluster.nodes[0]) as wire:
            wire.create(8, name="first")
        wait_for_brokers(cluster)
        for node in cluster.nodes:
            with Wire(node) as wire:
                for index in range(8):
                    poll(lambda: wire.fetch("first", 0, index)[0] == 0, PATIENCE, "a partition")
        yield cluster
        cluster.expect_alive()


def kcat(nodes, *words, stdin=""):
    return run("-b", servers(*nodes), *words, program="kcat", input=stdin, code=0).stdout


def read_all(settings, topic, partitions=1):
    """All messages of the topic up to its present end, read by librdkafka without a group."""
    more = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
    consumer = confluent_kafka.Consumer(
        settings | more | {"check.crcs": True, "fetch.wait.max.ms": 10}
    )
    messages, ended = [], set()

    def has_ended():
        for message in consumer.consume(10_000, 0.02):
            if not message.error():
                messages.append(message)
            elif message.error().code() == confluent_kafka.KafkaError._PARTITION_EOF:
                ended.add(message.partition())
        return len(ended) == partitions

    with contextlib.closing(consumer):
        consumer.assign([confluent_kafka.TopicPartition(topic, p, 0) for p in range(partitions)])
        poll(has_ended, PATIENCE, f"the end of {topic}")
    return messages
