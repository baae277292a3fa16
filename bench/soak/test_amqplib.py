"""Runs queues/amqplib.js against the AMQP ports of three nodes."""
import pathlib
import subprocess

import pytest
from _cluster import Cluster

HERE = pathlib.Path(__file__).resolve().parent


@pytest.mark.soak("amqplib", npm="bench/soak/queues")
@pytest.mark.cluster(amqp=True)
def test_amqplib(cluster: Cluster) -> None:
    """amqplib from npm works unmodified, with its clients at different nodes."""
    urls = ["amqp://{}:{}".format(*node.amqp) for node in cluster.nodes]
    subprocess.run(["node", str(HERE / "queues/amqplib.js"), *urls], timeout=600, check=True)
