"""Runs rabbitmqadmin, which comes with RabbitMQ's package, and rascal against the management API.
With $AMQP_PEER and $AMQP_PEER_HTTP, they run against the RabbitMQ at these addresses instead."""
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import pytest
from _amqp import Address, connect
from _cluster import Cluster
from _locks import surely
from _management import Api
from conda import installed_prefix
from pika.exceptions import ConnectionClosedByBroker
from rabbitmq import PACKAGE

HERE = pathlib.Path(__file__).resolve().parent
pytestmark = pytest.mark.soak("management", npm="bench/soak/management")


@pytest.fixture(scope="module")
def broker(start_shared: Callable[..., Cluster]) -> tuple[Address, Address]:
    """The address of AMQP, and that of the API at another node."""
    if "AMQP_PEER" in os.environ:
        amqp, api = (os.environ[name].split(":") for name in ("AMQP_PEER", "AMQP_PEER_HTTP"))
        return (amqp[0], int(amqp[1])), (api[0], int(api[1]))
    nodes = start_shared(amqp=True, management=True).nodes
    for node in nodes:
        surely(node, "VHOST.CREATE", "first")
    Api(nodes[1].management).create("users/guest", password="guest", tags="administrator")
    return nodes[0].amqp, nodes[1].management


def test_rabbitmqadmin(broker: tuple[Address, Address], tmp_path: pathlib.Path) -> None:
    """rabbitmqadmin and rascal work unmodified with the management API."""
    prefix = pathlib.Path(installed_prefix("rabbitmq", PACKAGE, "rabbitmq-server"))
    (script,) = prefix.glob("lib/rabbitmq/plugins/rabbitmq_management-*/priv/www/cli/rabbitmqadmin")
    amqp, (host, port) = broker

    def admin(*words: str) -> str:
        line = [sys.executable, str(script), "-H", host, "-P", str(port), "-V", "admin", *words]
        return subprocess.check_output(line, text=True, timeout=60)

    def listed(*words: str) -> Any:
        return json.loads(admin("-f", "raw_json", *words))

    binding = ("binding", "source=events", "destination=jobs", "destination_type=queue")
    admin("declare", "vhost", "name=admin")
    admin("declare", "user", "name=shop", "password=secret", "tags=management")
    everything = ("configure=.*", "write=.*", "read=.*")
    admin("declare", "permission", "vhost=admin", "user=shop", *everything)
    admin("declare", "exchange", "name=events", "type=topic")
    admin("declare", "queue", "name=jobs", "queue_type=quorum")
    admin("declare", *binding, "routing_key=job.new")
    for kind in ("policy", "operator_policy"):
        admin("declare", kind, "name=short", "pattern=^jobs", 'definition={"max-length":9}')
    assert "published" in admin("publish", "exchange=events", "routing_key=job.new", "payload=one")
    assert [one["payload"] for one in listed("get", "queue=jobs")] == ["one"]
    connection = connect(amqp, "shop", "secret", virtual_host="admin")
    next(connection.channel().consume("jobs"))
    (holder,) = Api(broker[1]).await_item("vhosts/admin/connections", len)
    kinds = "connections channels consumers exchanges queues bindings users vhosts permissions"
    for kind in f"{kinds} nodes parameters policies operator_policies vhost_limits".split():
        print(admin("list", kind))
    assert "4.2." in admin("show", "overview")
    admin("close", "connection", f"name={holder['name']}")
    with pytest.raises(ConnectionClosedByBroker):
        while True:
            connection.process_data_events(1)
    admin("export", file := str(tmp_path / "definitions.json"))
    admin("purge", "queue", "name=jobs")
    admin("delete", *binding, "properties_key=job.new")
    admin("delete", "queue", "name=jobs")
    admin("import", file)
    assert listed("list", "queues", "name", "type") == [{"name": "jobs", "type": "quorum"}]
    admin("delete", "user", "name=shop")
    admin("delete", "vhost", "name=admin")


def test_rascal(broker: tuple[Address, Address]) -> None:
    amqp, api = broker
    script = str(HERE / "management/rascal.js")
    subprocess.run(["node", script, str(amqp[1]), str(api[1])], timeout=120, check=True)
    assert "rascal" not in Api(api).names("vhosts")
