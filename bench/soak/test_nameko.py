"""A service of nameko calls another one, with the default settings.

The service reads its requests and its replies on one channel, with a prefetch of 10 for each. It
stops for good if the broker applies that prefetch to the whole channel."""
import contextlib
import json
import os
import pathlib
import subprocess
import sys

import pika
import pytest
from _amqp import connect
from _cluster import Cluster
from _tap import equal, poll
from soak.queue_programs import HERE, PATIENCE_SECONDS, started

# The command `nameko run` does the same, but only if nameko is installed.
RUN = """import eventlet, sys
eventlet.monkey_patch()
from nameko.cli.run import import_service, run
run(import_service(sys.argv[1]), dict(AMQP_URI=sys.argv[2]))"""


@pytest.mark.soak("nameko", packages="test queues nameko")
@pytest.mark.cluster(amqp=True)
def test_nameko(cluster: Cluster, monkeypatch: pytest.MonkeyPatch, calls: int = 100) -> None:
    """One service of nameko calls another, 100 times at once; $NAMEKO_SOURCE names nameko."""
    source = pathlib.Path(os.environ.get("NAMEKO_SOURCE", "/")).absolute()
    assert (source / "nameko/rpc.py").exists(), "set NAMEKO_SOURCE to a checkout of nameko 2.14.1"
    monkeypatch.setenv("PYTHONPATH", str(source))
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    urls = ["amqp://guest:guest@{}:{}".format(*node.amqp) for node in cluster.nodes]

    def is_served(service: str) -> bool:
        with connect(cluster.nodes[0].amqp) as connection:
            with contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
                reply = connection.channel().queue_declare(f"rpc-{service}", passive=True)
                return bool(reply.method.consumer_count)
        return False

    with contextlib.ExitStack() as stack:
        for service, node in zip(("Orders", "Prices"), cluster.nodes):
            command = [sys.executable, "-c", RUN, f"nameko_services:{service}", urls[node.index]]
            stack.enter_context(started("nameko", command, node))
        poll(lambda: is_served("orders") and is_served("prices"), PATIENCE_SECONDS, "both services")
        caller = [sys.executable, str(HERE / "queues/nameko_services.py"), urls[2], str(calls)]
        answers = json.loads(subprocess.check_output(caller, timeout=PATIENCE_SECONDS))
    equal(answers, [item * item + 1 for item in range(calls)], "the answers")
    print(f"figure: {calls} calls at once through two services of nameko, all answered")
