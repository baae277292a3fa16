"""Runs kafka/kafkajs.js against three nodes, while leaders are killed and copies move."""
import pathlib
import subprocess

import pytest
from _cluster import Cluster

HERE = pathlib.Path(__file__).resolve().parent


@pytest.mark.soak("kafkajs", npm="bench/soak/kafka")
@pytest.mark.cluster(kafka=True)
@pytest.mark.timeout(600)
def test_kafkajs(cluster: Cluster) -> None:
    """kafkajs from npm runs transactions and a group while leaders die and replicas move."""
    brokers = ["{}:{}".format(*node.kafka) for node in cluster.nodes]
    command = ["node", str(HERE / "kafka/kafkajs.js"), *brokers]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        assert client.stdin and client.stdout
        try:
            for keyspace in ("@topics.1", "@consumers", "@topics.2"):
                client.stdout.readline()
                victim = cluster.leader(keyspace)
                victim.kill()
                client.stdout.readline()
                client.stdout.readline()
                victim.start()
                cluster.wait_ready()
            # The balancer moves copies and leads to the new node, which has no Kafka port.
            fourth = cluster.add_node()
            while client.stdout.readline():
                groups = (fourth.status() or {}).get("groups", [])
                if any(group["keyspace"].startswith("@topics.") for group in groups):
                    break
            client.stdout.readline()
            client.communicate()
        finally:
            client.kill()
    assert client.returncode == 0
