"""A committed offset keeps the leader epoch that the client sent with it, unless that epoch is
higher than that of the partition, which would stop the client."""
from _kafka import Wire, serving_topics
from _tap import PATIENCE, poll


def test_offset_fetch_returns_the_committed_leader_epoch():
    with serving_topics(1) as cluster, Wire(cluster.nodes[0]) as wire:
        offsets = [{"index": 1, "offset": 5, "leader_epoch": 0}, {"index": 0, "offset": 6}]
        offsets.append({"index": 2, "offset": 7, "leader_epoch": 3})

        def is_committed():
            topics = [{"name": "first", "partitions": offsets}]
            answer = wire.call("OffsetCommit", 8, group="g", topics=topics)
            return all(one.code == 0 for one in answer.topics[0].partitions)

        poll(is_committed, PATIENCE, "the commit")
        asked = [{"name": "first", "partitions": [0, 1, 2]}]
        found = wire.call("OffsetFetch", 7, group="g", topics=asked).topics[0].partitions
        assert [(one.offset, one.leader_epoch) for one in found] == [(6, -1), (5, 0), (7, -1)]
