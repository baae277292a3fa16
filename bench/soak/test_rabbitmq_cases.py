"""Runs the cases of the AMQP port against one node of RabbitMQ, so that they are known to describe
its behaviour."""
import sys

import pytest
from rabbitmq import Rabbit
from soak.commands import output_of


@pytest.mark.soak("rabbitmq_cases", build="")
def test_rabbitmq(only: str = "") -> None:
    """RabbitMQ passes the same cases as the AMQP port."""
    with Rabbit(1) as rabbit:
        rabbit.control("add_vhost", "shop")
        rabbit.control("set_permissions", "--vhost", "shop", "guest", ".*", ".*", ".*")
        tests, peer = "tests/protocols/queues/test_amqp.py", "%s:%d" % rabbit.addresses()[0]
        output_of(sys.executable, "-m", "pytest", tests, "-k", only, AMQP_PEER=peer)
