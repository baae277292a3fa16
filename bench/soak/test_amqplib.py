#!/usr/bin/python3
"""Runs queues/amqplib.js against the AMQP ports of three nodes."""
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "tests"))
from _cluster import Cluster  # noqa: E402


def main() -> int:
    with Cluster(amqp=True) as cluster:
        urls = ["amqp://%s:%d" % node.amqp for node in cluster.nodes]
        command = ["node", str(HERE / "queues/amqplib.js"), *urls]
        done = subprocess.run(command, timeout=600, check=False)
        cluster.expect_alive()
    return done.returncode


if __name__ == "__main__":
    sys.exit(main())
