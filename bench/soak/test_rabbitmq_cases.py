#!/usr/bin/python3
"""rabbitmq_cases.py [OPTION...]: runs the cases of the AMQP port against one node of RabbitMQ, so
that they are known to describe its behaviour. The options are those of pytest."""
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))
from rabbitmq import Rabbit  # noqa: E402


def main() -> int:
    with Rabbit(1) as rabbit:
        rabbit.control("add_vhost", "shop")
        rabbit.control("set_permissions", "--vhost", "shop", "guest", ".*", ".*", ".*")
        peer = {"AMQP_PEER": "%s:%d" % rabbit.addresses()[0]}
        command = ["pytest-3", "tests/protocols/queues/test_amqp.py", *sys.argv[1:]]
        return subprocess.run(command, cwd=ROOT, env=os.environ | peer, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
