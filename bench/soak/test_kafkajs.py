#!/usr/bin/python3
"""Runs kafka/kafkajs.js against three nodes, while leaders are killed and copies move."""
import pathlib
import signal
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "tests"))
from _cluster import Cluster  # noqa: E402

SECONDS_MAX = 600


def main() -> int:
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.alarm(SECONDS_MAX)
    with Cluster(kafka=True) as cluster:
        brokers = ["%s:%d" % node.kafka for node in cluster.nodes]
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
        cluster.expect_alive()
    return client.returncode


if __name__ == "__main__":
    sys.exit(main())
