#!/usr/bin/python3
"""packaging/train.py BUILD PROFILE: records the profile with which the package is compiled.

Three instrumented nodes from the directory BUILD serve a mixed load on loopback. The compiler
optimises code that never ran for size, so each busy path of a port belongs here.
"""
import contextlib
import functools
import http.client
import json
import os
import pathlib
import socket
import struct
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests"))
from _cluster import PATIENT, Cluster, Node  # noqa: E402
from _resp import encode  # noqa: E402
from _tap import PATIENCE, expect, poll  # noqa: E402

Address = tuple[str, int]

DOORS = ("etcd", "zookeeper", "dns", "amqp", "mqtt", "kafka", "proxy", "s3", "consul")
CALLS = 1000
SCRIPT = "return(cjson.encode(redis.call('HINCRBY',KEYS[1],ARGV[1],1)))"
COMMANDS = (
    "SET text:{n} {value}",
    "GET text:{n}",
    "INCR count:{n}",
    "MSET a:{n} 1 b:{n} {value}; MGET a:{n} b:{n}; DEL a:{n}; PEXPIRE b:{n} 500",
    "HSET user:{n%200} field{r%100} {r}; HMGET user:{n%200} field1; HGETALL user:{n%2000}",
    "HSET hash {n} {value}",
    "LPUSH list {value} {value}",
    "RPUSH list {value} {value}",
    "LPOP list",
    "RPOP list",
    "RPUSH jobs:{n%100} {n}; LMOVE jobs:{n%100} list LEFT RIGHT; LRANGE list 0 49",
    "SADD set {n}",
    "SPOP set 1",
    "ZADD ranks {r%100000} {n}",
    "ZADD board:{n%200} {n} {r%100}; ZRANGEBYSCORE board:{n%200} 0 {n}; ZRANK ranks {n}",
    "ZPOPMIN ranks",
    "XADD events MAXLEN ~ 9000 * body {value}; XREVRANGE events + - COUNT 5; PUBLISH news {n}",
    f"EVAL {SCRIPT} 1 script:{{n%1000}} field; MULTI; INCR n; JSON.SET json:{{n}} $ [1,2]; EXEC",
)


def generate(build: str, addresses: list[Address], *words: str) -> None:
    line = [f"{build}/bench/asterias-load", "--connections", "24", "--keys", "20000"]
    line += ["--endpoints", ",".join(f"{host}:{port}" for host, port in addresses)]
    line += ["--seconds", "0.7", "--warmup", "0", "--timeout", "30", "--value-bytes", "100", *words]
    output = subprocess.run(line, stdout=subprocess.PIPE, timeout=PATIENCE, check=False).stdout
    expect(json.loads(output)["acknowledged"], f"nothing of {words} was answered: {output!r}")


def generate_all(build: str, cluster: Cluster) -> None:
    def load(door: str, *words: str) -> None:
        generate(build, [getattr(node, door) for node in cluster.nodes], "--protocol", door, *words)

    for commands in COMMANDS:
        load("resp", "--commands", commands)
        generate(build, [cluster.leader().resp], "--commands", commands, "--pipeline", "16")
    # The first operation of a feature creates its groups, which takes a while.
    load("resp", "--mode", "lock", "--seconds", "3")
    for door in ("etcd", "zookeeper", "amqp"):
        load(door, "--mode", "fill", "--seconds", "30", "--pipeline", "8", "--prefix", door)
    load("etcd", "--mode", "get", "--prefix", "etcd")
    load("etcd", "--mode", "watch", "--connections", "1", "--keys", "1")
    for mode in ("set", "get"):
        load("zookeeper", "--mode", mode, "--prefix", "zookeeper")
    load("amqp", "--mode", "consume", "--pipeline", "50", "--prefix", "amqp")
    cluster.nodes[0].call("TOPIC.CREATE", "log", "PARTITIONS", 3)
    for batch in ("1", "25"):
        load("kafka", "--prefix", "log", "--pipeline", "50", "--batch", batch, "--seconds", "2")


def ask_http(address: Address, count: int, method: str, path: str, size: int = 0) -> bool:
    """`{}` in the path stands for the number of the request. True if all have succeeded."""
    body = os.urandom(size) or None
    with contextlib.closing(http.client.HTTPConnection(*address, timeout=PATIENCE)) as server:
        for number in range(count):
            server.request(method, path.format(number), body)
            response = server.getresponse()
            response.read()
            if response.status >= 300:
                return False
    return True


def use_http(node: Node) -> None:
    node.call("SERVICE.REGISTER", "web", "web-1", *node.s3)
    node.call("PROXY.SET", "route", "web", '{"service": "web"}')
    for step in (
        (node.http, CALLS, "PUT", "/v1/kv/page{}", 256),
        (node.http, CALLS, "GET", "/v1/kv/page{}"),
        (node.s3, 1, "PUT", "/files"),
        (node.s3, CALLS, "PUT", "/files/small{}", 4096),
        (node.s3, 8, "PUT", "/files/large{}", 8 << 20),
        (node.s3, 20, "GET", "/files?list-type=2"),
        (node.proxy, CALLS, "GET", "/files/small{}"),
        (node.proxy, 8, "GET", "/files/large{}"),
        (node.consul, CALLS, "GET", "/v1/health/service/web"),
    ):
        poll(functools.partial(ask_http, *step), PATIENCE, f"the requests {step}")


def resolve_names(node: Node) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(PATIENCE)
        for name in 5 * CALLS * (b"web", b"old"):
            question = b"\x03%b\x07service\x08asterias\0\0\x01\0\x01" % name
            client.sendto(struct.pack(">6H", 1, 0, 1, 0, 0, 0) + question, node.dns)
            client.recv(512)


def fetch_records(node: Node) -> None:
    with socket.create_connection(node.kafka, PATIENCE) as client, client.makefile("rb") as replies:
        for offset in range(CALLS):
            fetch = struct.pack(">hhih4ib", 1, 4, offset, 0, -1, 0, 0, 1 << 20, 0)  # version 4
            fetch += struct.pack(">ih3siiqi", 1, 3, b"log", 1, offset % 3, offset, 1 << 16)
            client.sendall(struct.pack(">i", len(fetch)) + fetch)
            replies.read(struct.unpack(">i", replies.read(4))[0])


def publish_by_mqtt(node: Node) -> None:
    """The client receives its own messages. Every packet is shorter than 128 bytes."""
    connect, subscribe, publish, publish_once, acknowledge = 0x10, 0x82, 0x30, 0x32, 0x40
    topic = b"\0\x03a/b"

    def send(kind: int, body: bytes, times: int = 1) -> None:
        client.sendall(times * (bytes([kind, len(body)]) + body))

    def receive(count: int) -> None:
        for _ in range(count):
            kind, size = replies.read(2)
            body = replies.read(size)
            if kind == publish_once:
                send(acknowledge, body.removeprefix(topic)[:2])

    with socket.create_connection(node.mqtt, PATIENCE) as client, client.makefile("rb") as replies:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        send(connect, b"\0\x04MQTT\x04\0\0\0\0\x01c")
        send(subscribe, b"\0\x01\0\x03a/+\x01")
        receive(2)
        for _ in range(CALLS):
            send(publish, topic + bytes(64), 20)
            send(publish_once, topic + b"\0\x02" + bytes(64))
            receive(22)


def use_login(node: Node) -> None:
    node.call("ACL", "SETUSER", "shop", "on", ">a-long-password", "~*", "+@read", "+@write")
    with node.resp_client(PATIENCE) as client:
        client.call("AUTH", "shop", "a-long-password")
        for number in range(CALLS):
            client.send(20 * encode("SET", number, "v") + 20 * encode("GET", number))
            for _ in range(40):
                client.reply()


def train(build: str, profile: str) -> None:
    cluster = Cluster(options=PATIENT, **dict.fromkeys(DOORS, True))
    counts = f"{cluster.directory}/counts"
    os.environ["LLVM_PROFILE_FILE"] = f"{counts}/%p.profraw"
    for node in cluster.nodes:
        node.program = f"{build}/asterias"
    with cluster:
        generate_all(build, cluster)
        for use in (use_http, resolve_names, fetch_records, publish_by_mqtt, use_login):
            use(cluster.nodes[0])
        for node in cluster.nodes:
            expect(node.terminate(PATIENCE) == 0, f"{node} has not written its counts")
        subprocess.run(["llvm-profdata-19", "merge", "-o", profile, counts], check=True)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    train(os.path.abspath(sys.argv[1]), sys.argv[2])
