"""A stock client at each optional port writes numbers, through whichever node answers, and checks
afterwards that no acknowledged number is lost."""
import contextlib
import itertools
import random
import threading

import _amqp
import _s3
import confluent_kafka
import dns.message
import dns.query
import etcd3
import paho.mqtt.client as mqtt
import redis
from _cli import asterias
from _cluster import fetch_json
from _kafka import read_all, servers
from _locks import surely
from _tap import PATIENCE, Failure, poll
from _zookeeper import Client, connect

PAUSE = 0.02  # between two writes, so that a small machine can serve all ports
PORTS = ("etcd", "dns", "amqp", "mqtt", "kafka", "proxy", "s3", "zookeeper")


class Etcd:
    @contextlib.contextmanager
    def writer(self, node):
        with etcd3.client(*node.etcd, timeout=10) as client:
            yield lambda number: client.put(f"load/{number}", "x")

    def stored(self, node):
        with etcd3.client(*node.etcd) as client:
            return [int(about.key[5:]) for _, about in client.get_prefix("load/")]


class Queues:
    @contextlib.contextmanager
    def writer(self, node):
        with _amqp.connect(node.amqp) as connection:
            channel = _amqp.confirming(connection)
            channel.queue_declare("load", durable=True)
            yield lambda number: channel.basic_publish("", "load", str(number), mandatory=True)

    def stored(self, node):
        with _amqp.connect(node.amqp) as connection:
            channel = connection.channel()
            return list(map(int, iter(lambda: channel.basic_get("load", auto_ack=True)[2], None)))


class Devices:
    @contextlib.contextmanager
    def connected(self, node):
        client = mqtt.Client()
        client.connect(*node.mqtt)
        client.loop_start()
        try:
            yield client
        finally:
            client.disconnect()
            client.loop_stop()

    @contextlib.contextmanager
    def writer(self, node):
        def write(number):
            sent = client.publish(f"load/{number}", "x", qos=1, retain=True)
            sent.wait_for_publish(10)
            assert sent.is_published(), "no acknowledgement"

        with self.connected(node) as client:
            yield write

    def stored(self, node):
        found = set()
        with self.connected(node) as client:
            client.on_message = lambda _, __, message: found.add(int(message.topic[5:]))
            client.subscribe("load/#", 1)
            with contextlib.suppress(Failure):
                poll(lambda: found.issuperset(self.acknowledged), PATIENCE, "retained messages")
        return list(found)


class Topics:
    """Each number is one transaction, with a record in each of two partitions."""

    @contextlib.contextmanager
    def writer(self, node):
        def write(number):
            producer.begin_transaction()
            for partition in 0, 1:
                producer.produce("load", str(number), partition=partition)
            producer.commit_transaction(20)

        settings = {"bootstrap.servers": servers(node), "transactional.id": "load", "log_level": 0}
        producer = confluent_kafka.Producer(settings)
        producer.init_transactions(20)
        yield write

    def stored(self, node):
        with self.writer(node):  # it ends the last transaction
            records = read_all({"bootstrap.servers": servers(node)}, "load", 2)
        first, second = ([int(r.value()) for r in records if r.partition() == p] for p in (0, 1))
        assert first == second, "the two partitions"
        assert first == sorted(set(first)), "each transaction once, and in order"
        return first


class Files:
    def body(self, number):
        return b"%010d" % number * 4000  # too large to lie in its manifest

    @contextlib.contextmanager
    def writer(self, node):
        client = _s3.client(node, attempts=1)
        yield lambda n: client.put_object(Bucket="load", Key=str(n), Body=self.body(n))

    def stored(self, node):
        client = _s3.client(node)
        pages = client.get_paginator("list_objects_v2").paginate(Bucket="load")
        numbers = [int(one["Key"]) for page in pages for one in page["Contents"]]
        return [n for n in numbers if _s3.content(client, "load", str(n)) == self.body(n)]


class LargeFiles:
    """Files in fragments, by turns with each code. Each write also replaces a file, so that
    fragments are freed, and reads an earlier file, whose bytes must be right."""

    CODES = {"copied": "copies", "coded": "2+1"}
    pause = 0.3

    def __init__(self):
        self.misread = []

    def place(self, number):
        return list(self.CODES)[number % 2], str(number)

    def body(self, number):
        return random.Random(number).randbytes(300_000 + (number % 5 == 0) * 2 * _s3.MIB)

    def is_right(self, client, number):
        return _s3.content(client, *self.place(number)) == self.body(number)

    @contextlib.contextmanager
    def writer(self, node):
        def write(number):
            bucket, key = self.place(number)
            for name in "replaced", key:
                client.put_object(Bucket=bucket, Key=name, Body=self.body(number))
            earlier = random.choice([number, *self.acknowledged])
            with contextlib.suppress(client.exceptions.NoSuchKey):
                if self.is_right(client, earlier):
                    return
            self.misread.append(earlier)

        client = _s3.client(node, attempts=1)
        yield write

    def stored(self, node):
        assert self.misread == []
        asterias(node, "verify", "@files")
        client = _s3.client(node)
        return [number for number in self.acknowledged if self.is_right(client, number)]


class Znodes:
    @contextlib.contextmanager
    def writer(self, node):
        def write(number):
            assert client.create(f"/{number}") == [b"/%d" % number]

        with Client(node.zookeeper) as client:
            yield write

    def stored(self, node):
        with connect(node.zookeeper) as client:
            stats = {n: client.ask("exists", f"/{n}", False) for n in self.acknowledged}
        zxids = {n: stat[0].czxid for n, stat in stats.items() if isinstance(stat, list)}
        assert list(zxids.values()) == sorted(set(zxids.values())), "zxids only rise"
        return list(zxids)


class Merged:
    """Hashes with a deadline, in the mode ap."""

    @contextlib.contextmanager
    def writer(self, node):
        def write(number):
            client.hset(f"merged:{number % 16}", number, "x")
            client.expire(f"merged:{number % 16}", 86400)

        with redis.Redis(*node.resp, socket_timeout=10) as client:
            yield write

    def stored(self, node):
        words = ("ASTERIAS.WITH", "r=3,strict", "HKEYS")
        return [int(field) for key in range(16) for field in surely(node, *words, f"merged:{key}")]


class Services:
    """It only reads: a name through DNS, and a page through the proxy."""

    @contextlib.contextmanager
    def writer(self, node):
        def read(_):
            query = dns.message.make_query("web.service.asterias.", "SRV")
            assert dns.query.udp(query, node.host, 5, node.dns[1]).answer, "no record"
            assert fetch_json(node.proxy, "/status", 5), "no page"

        yield read

    def stored(self, _):
        return self.acknowledged


class DoorLoad:
    def __init__(self, cluster):
        """Requires: the nodes have opened the PORTS."""
        self.nodes, self.ending = list(cluster.nodes), threading.Event()
        kinds = Etcd, Queues, Devices, Topics, Files, LargeFiles, Znodes, Merged, Services
        self.doors = [door() for door in kinds]
        self.threads = [
            threading.Thread(target=self.write, args=(door,), daemon=True) for door in self.doors
        ]
        first = self.nodes[0]
        asterias(first, "keyspace", "create", "merged", "--mode", "ap")
        asterias(first, "topic", "create", "load", "--partitions", 2)
        _s3.make_bucket(_s3.client(first), "load")
        for bucket, code in LargeFiles.CODES.items():
            _s3.make_bucket(_s3.client(first), bucket)
            asterias(first, "storage", "set", bucket, code)
        for node in self.nodes:
            asterias(first, "service", "register", "web", "%s:%d" % node.http)
        asterias(first, "route", "add", "web", "--service", "web")
        for door, thread in zip(self.doors, self.threads):
            door.acknowledged, door.last_error = [], None
            thread.start()

    def write(self, door):
        numbers = itertools.count()
        for node in itertools.cycle(self.nodes):
            try:
                with door.writer(node) as write:
                    for number in itertools.islice(numbers, 50):
                        if self.ending.wait(getattr(door, "pause", PAUSE)):
                            return
                        write(number)
                        door.acknowledged.append(number)
            except Exception as error:  # each library has its own, and the outcome is unknown
                door.last_error = error
            if self.ending.wait(PAUSE):
                return

    def goes_on(self):
        """Returns when each port has acknowledged further writes."""
        for door, before in [(door, len(door.acknowledged)) for door in self.doors]:
            what = f"{type(door).__name__}, whose last error was {door.last_error!r}"
            poll(lambda: len(door.acknowledged) >= before + 10, PATIENCE, what)

    def check(self):
        """Ends the load, and returns the number of acknowledged requests of each port."""
        self.ending.set()
        for thread in self.threads:
            thread.join(PATIENCE)
        for door in self.doors:
            lost = set(door.acknowledged) - set(door.stored(self.nodes[0]))
            assert sorted(lost) == [], f"lost by {type(door).__name__}"
        return {type(door).__name__: len(door.acknowledged) for door in self.doors}
