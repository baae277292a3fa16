"""The memory that the Kafka port gives to requests and to responses."""
import contextlib
import struct

import pytest
from _idle import allow_descriptors
from _kafka import Wire, framed, serving_topics
from _tap import PATIENCE, poll
from kafka.protocol import admin, group


@pytest.fixture(scope="module")
def node():
    allow_descriptors()
    with serving_topics(1, shards=1) as cluster:
        yield cluster.nodes[0]


def test_the_requests_that_wait_for_room_do_not_keep_each_other_out(node):
    with contextlib.ExitStack() as stack:
        with contextlib.ExitStack() as holders:
            for _ in range(5):
                holder = holders.enter_context(Wire(node))
                holder.socket.sendall(struct.pack(">i", 30 << 20) + bytes(29 << 20))
            waiting = [stack.enter_context(Wire(node)) for _ in range(2500)]
            for wire in waiting:
                wire.socket.sendall(framed(18, 0, bytes(70_000)))
            with Wire(node) as small:
                assert small.describe("first").topics[0][0] == 0
        assert {wire.receive_bytes()[:2] for wire in waiting} == {b"\0\0"}


def test_small_requests_cannot_pile_up_large_responses(node):
    asking = admin.DescribeGroupsRequest[0](30 * ["large"])
    with Wire(node) as wire:
        joining = group.JoinGroupRequest[0]("large", 600_000, "", "test", [("turns", b"")])
        member = wire.ask(joining).member_id
        wire.ask(group.SyncGroupRequest[0]("large", 1, member, [(member, bytes(1 << 20))]))
        with contextlib.ExitStack() as stack:
            for _ in range(16):
                stack.enter_context(Wire(node)).send(asking)
            poll(lambda: "too many unread responses" in node.log(), PATIENCE, "a refusal")
            assert wire.describe("first").topics[0][0] == 0
        poll(lambda: node.metric("asterias_kafka_connections") == 1, PATIENCE, "their end")

    def is_served():
        with Wire(node) as again:
            again.send(asking)
            return not again.is_closed()

    poll(is_served, PATIENCE, "a large response")
