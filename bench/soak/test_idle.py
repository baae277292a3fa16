"""What a node costs at rest, with all doors open and after each facet was used once."""
import argparse
import pathlib
import re
from typing import Any

import _amqp
import _etcd
import _flows
import _kafka
import _mqtt
import _names
import _programs
import _s3
import pytest
from _locks import lease, surely
from _sql import Site
from _tap import equal, expect, poll
from soak.claims import Claims
from processes import pss_mib
from soak.nodes import new_cluster, percent_of_core

MEMORY_MIB_MAX, PERCENT_MAX = 60, 1
DOORS = ("etcd", "dns", "amqp", "mqtt", "kafka", "proxy", "s3")


def use_every_facet(node: Any) -> None:
    """All but PostgreSQL, whose copies are programs that never rest."""
    surely(node, "EVAL", "return redis.call('SET', KEYS[1], 'v')", 1, "k")
    surely(node, "LOCK.ACQUIRE", "lock", lease(node, 2000))
    _etcd.serving(node.etcd).put("k", "v")
    with _names.Backend(node.host) as backend:
        _names.register(node, "web", "one", backend.host, backend.port)
        poll(lambda: _names.instances(node), 60, "the service")
        surely(node, "SERVICE.CALL", "web", "GET", "/")
    with _amqp.connect(node.amqp) as connection:
        channel = _amqp.confirming(connection)
        _amqp.put(channel, _amqp.new_queue(channel), "v")
    device = _mqtt.eventually(node.mqtt)
    device.publish("state", "on", retain=True)
    device.leave()
    with _kafka.Wire(node) as wire:
        topic = wire.create()
        poll(lambda: wire.produce(topic, _kafka.batch(b"v"))[0] == 0, 60, "a record")
    surely(node, "TOPIC.COMMIT", topic, "group", "0:1")
    files = _s3.client(node)
    _s3.make_bucket(files, "bucket")
    files.put_object(Bucket="bucket", Key="k", Body=100_000 * b"v")
    files.close()
    _flows.start(node, "flow", {"sleep": "1ms"})
    equal(_flows.ended(node, "flow")["state"], "completed", "the flow")
    _programs.job(node, "run", "--", "true")


def resident_mib(pid: int) -> float:
    status = pathlib.Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(re.findall(r"VmRSS:\s*(\d+)", status)[0]) / 1024


@pytest.mark.soak("idle-node")
def test_idle_node(claims: Claims, chosen: argparse.Namespace) -> None:
    """After each feature was used, an idle node takes 60 MiB and 1 % of a core (2 min)."""
    cluster = new_cluster(chosen, **dict.fromkeys(DOORS, True))
    with Site(cluster):
        use_every_facet(cluster.nodes[0])
        for node in cluster.nodes:
            assert node.process
            pid = node.process.pid
            busy, memory = percent_of_core([pid], chosen.seconds or 30), resident_mib(pid)
            print(f"  {node}: {busy:.2f} % of a core, {memory:.1f} MiB (PSS {pss_mib([pid]):.1f})")
            with claims.claim(f"{node} has at most {MEMORY_MIB_MAX} MiB resident"):
                expect(memory <= MEMORY_MIB_MAX, f"it has {memory:.1f} MiB")
            with claims.claim(f"{node} takes at most {PERCENT_MAX} % of a core"):
                expect(busy <= PERCENT_MAX, f"it takes {busy:.2f} %")
