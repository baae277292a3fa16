"""Clients inside and outside of the nodes' network, and a secured node without TLS.

The network is that of a container engine: the nodes and one client are on a bridge, and the test's
own namespace is their router, which forwards published ports from its loopback address."""
import contextlib
import json
import re
import subprocess

import _s3
import pika
import pytest
import redis
from _cluster import HOST, Cluster, Node, run
from _relay import Relay
from _resp import Error, Resp
from _sandbox import GATEWAY, Network
from _secure import SecureCluster
from _tap import PATIENCE, poll
from _users import add_user, order
from confluent_kafka.admin import AdminClient

REDIS, SLOTS, SENTINEL, KAFKA, ETCD = PORTS = 6379, 7379, 26379, 9092, 2379
INSIDE = Network.prefix(3)


def published(node, port):
    return port + 10 * (node.index + 1)


def output(*words, given=""):
    line = list(map(str, words))
    done = subprocess.run(line, input=given, capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 0, done
    return done.stdout


def brokers(address, *prefix):
    listed = json.loads(output(*prefix, "kcat", "-LJ", "-b", address))
    return {broker["name"] for broker in listed["brokers"]}


@contextlib.contextmanager
def containers(public_of):
    """`public_of` gives the node whose published ports a node names, or None."""
    network, cluster = Network(4), Cluster(hosts=list(map(Network.host, range(3))))
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            network.inside(node.index, "ip", "route", "add", "default", "via", GATEWAY)
            node.prefix = network.prefix(node.index)
            node.resp, node.kafka, node.etcd = ((node.host, one) for one in (REDIS, KAFKA, ETCD))
            node.options = ["--insecure", "--kafka-partitions", "6"]
            node.options += ["--cluster-port-offset", "1000", "--sentinel-port-offset", "20000"]
            if public := public_of(node):
                pairs = ",".join(f"{published(public, port)}:{port}" for port in PORTS)
                node.options += ["--public-host", HOST, "--public-ports", pairs]
            for port in PORTS:
                stack.enter_context(Relay((node.host, port), (HOST, published(node, port))))
        yield stack.enter_context(cluster)


def use_kafka_from_both_sides(node):
    outside = "kcat", "-b", f"{HOST}:{published(node, KAFKA)}"
    inside = *INSIDE, "kcat", "-b", f"{node.host}:{KAFKA}"
    for client in outside, inside:
        output(*client, "-P", "-t", "orders", "-K:", given="".join(f"{i}:x\n" for i in range(20)))
    for group, client in ("outside", outside), ("inside", inside):
        read = output(*client, "-G", group, "-o", "beginning", "-c", 40, "orders")
        assert read == "x\n" * 40


@pytest.mark.namespaces
def test_each_side_gets_the_addresses_that_it_reaches():
    with containers(lambda node: node) as cluster:
        nodes = cluster.nodes
        public = {port: {f"{HOST}:{published(one, port)}" for one in nodes} for port in PORTS}
        for address in public[KAFKA]:
            poll(lambda: brokers(address) == public[KAFKA], PATIENCE, "three public brokers")
        assert brokers(nodes[0].host, *INSIDE) == {f"{one.host}:{KAFKA}" for one in nodes}
        use_kafka_from_both_sides(nodes[0])
        etcd = min(public[ETCD])
        assert f"http://{etcd}" in output("etcdctl", "--endpoints", etcd, "member", "list")

        leader, other = cluster.leader(), cluster.followers()[0]
        ask_inside = *INSIDE, "redis-cli", "-h", other.host, "-p"
        slots = redis.RedisCluster(HOST, published(other, SLOTS))
        assert slots.set("k", "v") and {one.name for one in slots.get_nodes()} == public[SLOTS]
        for ask, target in (
            (("redis-cli", "-p", published(other, SLOTS)), f"{HOST}:{published(leader, SLOTS)}"),
            ((*ask_inside, SLOTS), f"{leader.host}:{SLOTS}"),
        ):
            poll(lambda: target in output(*ask, "GET", "k"), PATIENCE, f"MOVED to {target}")

        master = output(*ask_inside, SENTINEL, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        assert master.split() == [leader.host, str(REDIS)]
        address = HOST, published(other, SENTINEL)
        sentinel = redis.Sentinel([address])
        assert sentinel.discover_master("mymaster") == (HOST, published(leader, REDIS))
        others = sentinel.sentinels[0].sentinel_sentinels("mymaster")
        assert len({f"{one['ip']}:{one['port']}" for one in others} & public[SENTINEL]) == 2
        assert sentinel.master_for("mymaster").info("replication")["slave0"]["ip"] == HOST
        events = redis.Redis(*address, decode_responses=True).pubsub()
        events.subscribe("+switch-master")
        events.get_message(timeout=PATIENCE)
        leader.kill()
        before = f"mymaster {HOST} {published(leader, REDIS)} {HOST} "
        assert events.get_message(timeout=PATIENCE)["data"].startswith(before)

        leader.options[leader.options.index(HOST)] = "localhost"
        leader.start()
        moved, asked = f"localhost:{published(leader, KAFKA)}", f"{HOST}:{published(other, KAFKA)}"
        poll(lambda: moved in brokers(asked), PATIENCE, "the new public address")


@pytest.mark.namespaces
def test_one_public_address_serves_the_whole_cluster():
    """The first two nodes share the address of the second, and the third has none."""
    entrance = Node(1, "", [0] * 3, [])
    with containers(lambda node: entrance if node.index < 2 else None) as cluster:
        kafka = f"{HOST}:{published(entrance, KAFKA)}"
        use_kafka_from_both_sides(cluster.nodes[1])
        assert brokers(kafka) == {kafka}
        groups = AdminClient({"bootstrap.servers": kafka}).list_groups(timeout=PATIENCE)
        assert sorted(group.id for group in groups) == ["inside", "outside"]
        slots = redis.RedisCluster(HOST, published(entrance, SLOTS))
        assert [one.port for one in slots.get_nodes()] == [published(entrance, SLOTS)]
        assert slots.set("k", "v") and list(slots.scan_iter()) == [b"k"]
        sentinel = redis.Sentinel([(HOST, published(entrance, SENTINEL))])
        assert sentinel.discover_master("mymaster") == (HOST, published(entrance, REDIS))
        add_user(cluster.nodes[1], "root", "--role", "admin")
        made = order(cluster.nodes[1], "app", "create", "shop", "--host", HOST)["variables"]
        assert made["KAFKA_BOOTSTRAP_SERVERS"] == kafka
        own = redis.from_url(made["REDIS_URL"]).get_connection_kwargs()["password"]
        slots = redis.RedisCluster(HOST, published(entrance, SLOTS), password=own)
        assert slots.set("own", "v") and list(slots.scan_iter()) == [b"own"]


def test_optional_tls_still_needs_a_login(start_cluster):
    options = ["--client-tls", "optional", "--public-host", "data.example.test"]
    doors = dict.fromkeys(("kafka", "amqp", "s3", "etcd", "mqtt"), True)
    cluster = start_cluster(SecureCluster(nodes=1, options=options, **doors))
    (node,) = cluster.nodes
    printed = cluster.operator.does("app", "create", "shop")
    given = dict(re.findall(r"^(?:export )?(\w+)='?([^'\n]*)", printed, re.M))
    assert given["REDIS_URL"].startswith("redis://")
    assert redis.from_url(given["REDIS_URL"]).set("k", "v")
    pika.BlockingConnection(pika.URLParameters(given["AMQP_URL"])).close()
    key = given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"]
    assert _s3.client(node, key).list_buckets()["Buckets"]
    password = cluster.login.password
    sasl = "security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN sasl.username=admin"
    for line, login in (
        (
            f"kcat -L -b {HOST}:{node.kafka[1]} -m 1",
            [f"-m{PATIENCE}", *(f"-X{one}" for one in f"{sasl} sasl.password={password}".split())],
        ),
        (f"etcdctl --endpoints {HOST}:{node.etcd[1]} get k", [f"--user=admin:{password}"]),
        (f"mosquitto_pub -h {HOST} -p {node.mqtt[1]} -t a -n", ["-u", "admin", "-P", password]),
        (f"curl -f --noproxy * {HOST}:{node.http[1]}/status", [f"-uadmin:{password}"]),
    ):
        output(*line.split(), *login)
        assert subprocess.run(line.split(), capture_output=True, timeout=PATIENCE).returncode, line
    with pytest.raises(Error, match="NOAUTH"):
        node.call("GET", "k")
    assert "token" in cluster.refusal_of()
    with Resp(node.resp) as client:
        cluster.login.tls.wrap_socket(client.socket, server_hostname=options[-1]).close()

    node.options = []
    cluster.restart(node)
    with pytest.raises(Error, match="only connections with TLS"):
        node.call("AUTH", "admin", password)


@pytest.mark.parametrize(
    "options, advice",
    [
        ("--public-host localhost:19092", "list ports that differ in public-ports"),
        ("--public-ports 16379:6379", "needs public-host"),
        ("--public-host h --public-ports 6379:16379", "write 16379:6379"),
        ("--public-host h --public-ports 16379", "such as 19092:9092"),
        ("--public-host h --public-ports 1:6379,2:6379", "each port once"),
        ("--public-host h --kafka-advertise h", "Leave kafka-advertise out"),
        ("--inside-networks 10.0.0.0/33", "networks such as"),
        ("--client-tls optional --tls-client-ca ca.crt", "without the certificate"),
    ],
)
def test_a_wrong_setting_names_the_way_out(options, advice):
    assert advice in run("config", *options.split(), code=2).stderr
