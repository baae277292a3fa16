"""Runs the cases of the AMQP port against one node of RabbitMQ, so that they are known to describe
its behaviour."""
import sys

import pytest
from rabbitmq import Rabbit
from soak.commands import output_of


@pytest.mark.soak("rabbitmq_cases", build="")
def test_rabbitmq(only: str = "") -> None:
    """RabbitMQ passes the same cases as the AMQP port."""
    with Rabbit(1, plugins=("rabbitmq_management", "rabbitmq_consistent_hash_exchange")) as rabbit:
        rabbit.control("add_vhost", "shop")
        rabbit.control("set_permissions", "--vhost", "shop", "guest", ".*", ".*", ".*")
        names = "amqp", "policies", "management"
        tests = [f"tests/protocols/queues/test_{name}.py" for name in names]
        peer, api = "%s:%d" % rabbit.addresses()[0], f"127.0.0.1:{rabbit.http_ports[0]}"
        command = [sys.executable, "-m", "pytest", *tests, "-k", only]
        output_of(*command, AMQP_PEER=peer, AMQP_PEER_HTTP=api)
