"""Kafka's command-line tools describe a cluster whose state the test has set up."""
import json
import pathlib
import re

import pytest
from _cluster import Cluster
from _kafka import Wire, batch, servers, wait_for_brokers
from _tap import poll
from _users import ROOT_PASSWORD, add_user, close, password_of
from confluent_kafka import TopicPartition
from soak.claims import Claims
from soak.kafka_programs import PATIENCE, consumer, producer, tool, write_properties

# Partition 0 of the topic `orders` has a record with each of these times, and partition 1 is empty.
TIMES_MS = [1000, 2000, 9000, 3000, 4000]
TOPIC_AUTHORIZATION_FAILED = 29


class Tools:
    def __init__(self, addresses: str) -> None:
        self.servers = addresses

    def run(self, name: str, words: str) -> str:
        return tool(f"kafka-{name}", "--bootstrap-server", self.servers, *words.split())

    def table(self, name: str, words: str) -> list[dict[str, str]]:
        """Returns the rows below the first line of the output, which names the columns."""
        head, *rows = (line.split() for line in self.run(name, words).splitlines() if line.strip())
        return [dict(zip(head, row)) for row in rows]

    def replicas(self, words: str = "") -> list[tuple[set[str], set[str]]]:
        """Returns the replicas and the in-sync replicas of each partition of `orders`."""
        text = self.run("topics", f"--describe --topic orders {words}")
        rows = re.findall(r"Replicas: (\S+)\s+Isr: (\S+)", text)
        return [(set(replicas.split(",")), set(in_sync.split(","))) for replicas, in_sync in rows]


def fill(tools: Tools) -> None:
    tools.run("topics", "--create --topic orders --partitions 2 --config retention.ms=-1")
    writer = producer(tools.servers)
    for time in TIMES_MS:
        writer.produce("orders", 1000 * b"x", partition=0, timestamp=time)
    assert writer.flush(PATIENCE) == 0


def check_offsets(tools: Tools) -> None:
    for time, offset in {"earliest": 0, "latest": 5, "max-timestamp": 2, "1500": 1}.items():
        shown = tools.run("get-offsets", f"--topic-partitions orders:0 --time {time}")
        assert shown.split() == [f"orders:0:{offset}"], time


def check_log_dirs(tools: Tools) -> None:
    answer = json.loads(tools.run("log-dirs", "--describe --topic-list orders").splitlines()[-1])
    assert len(answer["brokers"]) == len(tools.servers.split(","))
    for broker in answer["brokers"]:
        (directory,) = broker["logDirs"]
        sizes = {one["partition"]: one["size"] for one in directory["partitions"]}
        assert 5000 < sizes["orders-0"] < 6000 and sizes["orders-1"] == 0


def check_configs(tools: Tools) -> None:
    change = "--add-config min.compaction.lag.ms=5000,segment.jitter.ms=7"
    tools.run("configs", f"--alter --topic orders {change}")
    shown = re.findall(r"^  (\S+=\S+)", tools.run("configs", "--describe --topic orders"), re.M)
    assert set(shown) == {"retention.ms=-1", "min.compaction.lag.ms=5000", "segment.jitter.ms=7"}


def check_groups(tools: Tools) -> None:
    def state() -> str:
        rows = tools.table("consumer-groups", "--list --state")
        return {row["GROUP"]: row["STATE"] for row in rows}["readers"]

    def progress() -> dict[str, str]:
        rows = tools.table("consumer-groups", "--describe --group readers")
        return {row["PARTITION"]: row["LAG"] for row in rows if row["CURRENT-OFFSET"] != "-"}

    with consumer(tools.servers, "readers") as reader:
        reader.subscribe(["orders"])
        poll(lambda: reader.poll(1), PATIENCE, "a record")
        reader.commit(offsets=[TopicPartition("orders", 0, 2)], asynchronous=False)
        assert (state(), progress()) == ("Stable", {"0": "3"})
    assert state() == "Empty"
    reset = "--reset-offsets --topic orders --to-latest --execute"
    tools.run("consumer-groups", f"--group readers {reset}")
    assert progress() == {"0": "0", "1": "0"}
    tools.run("consumer-groups", "--group readers --delete-offsets --topic orders:1")
    assert progress() == {"0": "0"}


def check_transactions(tools: Tools) -> None:
    writer = producer(tools.servers, transactional_id="billing", transaction_timeout_ms=300_000)
    writer.init_transactions(PATIENCE)
    writer.begin_transaction()
    writer.produce("orders", b"open", partition=1)
    assert writer.flush(PATIENCE) == 0
    (listed,) = tools.table("transactions", "list")
    assert (listed["TransactionalId"], listed["TransactionState"]) == ("billing", "Ongoing")
    (described,) = tools.table("transactions", "describe --transactional-id billing")
    assert described["TopicPartitions"] == "orders-1"
    assert described["TransactionTimeoutMs"] == "300000"
    (active,) = tools.table("transactions", "describe-producers --topic orders --partition 1")
    assert active["ProducerId"] == listed["ProducerId"]
    assert active["CurrentTransactionStartOffset"] == "0"
    writer.commit_transaction(PATIENCE)

    def state() -> str:
        return tools.table("transactions", "list")[0]["TransactionState"]

    poll(lambda: state() == "CompleteCommit", PATIENCE, "the end of the transaction")


def check_replicas(tools: Tools, cluster: Cluster) -> None:
    everyone = {"1", "2", "3"}
    rest = everyone - {str(cluster.nodes[2].status()["node"])}
    assert tools.replicas() == 2 * [(everyone, everyone)]
    cluster.nodes[2].kill()
    try:
        lacking = "--under-replicated-partitions"
        poll(lambda: tools.replicas(lacking) == 2 * [(everyone, rest)], PATIENCE, "the loss")
    finally:
        cluster.revive(cluster.nodes[2])
    poll(lambda: tools.replicas() == 2 * [(everyone, everyone)], PATIENCE, "the return")


def check_acls(tools: Tools, cluster: Cluster) -> None:
    def code_of_shop() -> int:
        with Wire(cluster.nodes[0]) as wire:
            assert wire.log_in("shop", password_of("shop")) == 0
            return int(wire.produce("orders", batch(b"x"))[0])

    close(cluster)
    add_user(cluster.nodes[0], "shop", "--rules", "+@all ~shop.*")
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    login = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.jaas.config": f'{module} required username="root" password="{ROOT_PASSWORD}";',
    }
    path = write_properties(pathlib.Path(cluster.directory, "root.properties"), login)
    topic = f"--command-config {path} --topic orders"
    rule = "--allow-principal User:shop --operation Write"
    shown = "principal=User:shop, host=*, operation=WRITE, permissionType=ALLOW"
    assert code_of_shop() == TOPIC_AUTHORIZATION_FAILED
    tools.run("acls", f"{topic} --add {rule}")
    assert shown in tools.run("acls", f"{topic} --list")
    poll(lambda: code_of_shop() == 0, PATIENCE, "the effect of the rule")
    tools.run("acls", f"{topic} --remove --force {rule}")
    assert shown not in tools.run("acls", f"{topic} --list")
    poll(lambda: code_of_shop() == TOPIC_AUTHORIZATION_FAILED, PATIENCE, "the end of the rule")


@pytest.mark.soak("kafka_tools", packages="test java")
@pytest.mark.namespaces
@pytest.mark.cluster(kafka=True)
def test_kafka_tools(cluster: Cluster, claims: Claims) -> None:
    """Kafka's tools in $KAFKA_HOME show the true replicas, offsets, groups, settings and rights."""
    wait_for_brokers(cluster)
    tools = Tools(servers(*cluster.nodes))
    fill(tools)
    with claims.claim("kafka-get-offsets finds both ends, the latest time, and a given time"):
        check_offsets(tools)
    with claims.claim("kafka-log-dirs shows the size of each replica"):
        check_log_dirs(tools)
    with claims.claim("kafka-configs changes settings, and shows those that were set"):
        check_configs(tools)
    with claims.claim("kafka-consumer-groups shows states and lags, and changes offsets"):
        check_groups(tools)
    with claims.claim("kafka-transactions shows an open transaction, its producer, and its end"):
        check_transactions(tools)
    with claims.claim("kafka-topics shows the replicas, and which of them are in sync"):
        check_replicas(tools, cluster)
    with claims.claim("kafka-acls adds, lists and removes a rule, which takes effect"):
        check_acls(tools, cluster)
