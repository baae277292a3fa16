"""A consumer with client.rack reads from a replica in that region."""
import _kafka
import confluent_kafka
from _cli import asterias
from _cluster import kill_together
from _regions import await_goals, in_regions
from _tap import PATIENCE, poll
from kafka.protocol.commit import GroupCoordinatorRequest
from kafka.protocol.metadata import MetadataRequest

NEAR_READS = "asterias_router_bounded_reads_total"
REQUESTS = "asterias_kafka_requests_total"
OFFSET_OUT_OF_RANGE, LEADER_NOT_AVAILABLE, COORDINATOR_NOT_AVAILABLE = 1, 5, 15


def fetch(wire, rack, offset=0):
    topics = [{"name": "t", "partitions": [{"index": 0, "offset": offset, "bytes_max": 1 << 20}]}]
    return wire.call("Fetch", 11, topics=topics, rack=rack).topics[0].partitions[0]


def consumer_in_us(node, wait_ms=100):
    settings = {"bootstrap.servers": _kafka.servers(node), "group.id": "g", "client.rack": "us"}
    consumer = confluent_kafka.Consumer(settings | {"fetch.wait.max.ms": wait_ms})
    consumer.assign([confluent_kafka.TopicPartition("t", 0, 0)])
    return consumer


def test_a_consumer_is_sent_to_its_region_and_misses_no_record_there(start_cluster):
    cluster, nodes = in_regions(start_cluster, "eu", "us", "asia", kafka=True)
    home, away, _ = cluster.nodes
    asterias(home, "placement", "set", "--home", "eu", "--survive", "region")
    _kafka.wait_for_brokers(cluster)
    with _kafka.Wire(home) as leader, _kafka.Wire(away) as follower:
        leader.create(name="t")
        poll(lambda: leader.produce("t", _kafka.batch(b"0"))[0] == 0, PATIENCE, "a record")
        await_goals(home)
        brokers = leader.call("Metadata", 8).brokers
        assert {one.id: one.rack for one in brokers} == {n: at.region for n, at in nodes.items()}
        for rack in "us", "US", "us/z1", "z1":
            poll(lambda name=rack: nodes.get(fetch(leader, name).preferred_replica) is away,
                 PATIENCE, rack)
        sent_on = fetch(leader, "us")
        assert (sent_on.code, sent_on.end_offset, sent_on.records) == (0, 1, b"")
        for wire, rack in (leader, "eu"), (leader, "mars"), (follower, "us"), (follower, "asia"):
            served = fetch(wire, rack)
            assert served.preferred_replica == -1 and served.records, rack
        assert fetch(follower, "us", offset=2).code == OFFSET_OUT_OF_RANGE

        # A missed notification would hold a record back for longer than the test waits.
        consumer = consumer_in_us(home, wait_ms=20_000)
        before = away.metric(NEAR_READS)
        for number in range(40):
            assert poll(lambda: consumer.poll(0.05), PATIENCE, "a record").value() == b"%d" % number
            assert leader.produce("t", _kafka.batch(b"%d" % (number + 1)))[0] == 0
        assert away.metric(NEAR_READS) - before >= 30
        consumer.close()


def test_a_consumer_leaves_a_follower_that_is_cut_off(start_cluster):
    settings = {"kafka": True, "has_distances": True, "options": ["--command-timeout", "2s"]}
    cluster, nodes = in_regions(start_cluster, "eu", "us", "asia", **settings)
    home, away, _ = cluster.nodes
    asterias(home, "placement", "set", "--home", "eu", "--survive", "region")
    _kafka.wait_for_brokers(cluster)
    with _kafka.Wire(home) as leader:
        leader.create(name="t")
        poll(lambda: leader.produce("t", _kafka.batch(b"0"))[0] == 0, PATIENCE, "a record")
        await_goals(home)
        poll(lambda: nodes.get(fetch(leader, "us").preferred_replica) is away, PATIENCE, "a rack")
        consumer = consumer_in_us(home)
        assert poll(lambda: consumer.poll(0.05), PATIENCE, "a record").value() == b"0"
        cluster.set_distances(lambda *ends: None if away in ends else 0)
        assert leader.produce("t", _kafka.batch(b"1"))[0] == 0
        assert poll(lambda: consumer.poll(0.05), PATIENCE, "a record").value() == b"1"
        consumer.close()


def test_queued_searches_at_a_node_that_is_cut_off_share_one_timeout(start_cluster):
    """librdkafka sends four of them a second. One timeout for each would exceed the patience."""
    cluster = start_cluster(kafka=True, options=["--command-timeout", "1s"])
    alone, *others = cluster.nodes
    _kafka.wait_for_brokers(cluster)
    with _kafka.Wire(alone) as wire:
        wire.create(name="t")
        kill_together(others)
        poll(lambda: wire.describe("other").topics[0][0] == LEADER_NOT_AVAILABLE, PATIENCE, "doubt")
        searches = [MetadataRequest[5](["t"], False), GroupCoordinatorRequest[0]("g")] * PATIENCE
        wanted = alone.metric(REQUESTS) + len(searches)
        wire.send(*searches)
        poll(lambda: alone.metric(REQUESTS) >= wanted, PATIENCE, "the last search")
        described, coordinator = [wire.receive(one) for one in searches][-2:]
    assert len(described.brokers) == len(others)
    assert coordinator.error_code == COORDINATOR_NOT_AVAILABLE
