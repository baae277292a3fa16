"""The settings that etcd has too, and a deletion of more keys than one step writes."""
import grpc
import pytest
from _etcd import NO_PROXY, WITH_PORT, Refused, b64, plain, prefix, serving
from _tap import PATIENCE, poll
from etcd3 import etcdrpc

OPERATIONS = 14_000


def with_settings(*words):
    return pytest.mark.cluster(nodes=1, etcd=True, options=[*WITH_PORT["options"], *words])


@with_settings("--etcd-txn-operations-max", str(OPERATIONS))
def test_a_deletion_of_70_000_keys_has_one_revision_and_outlives_a_kill(cluster):
    node = cluster.nodes[0]
    routes = serving(node.etcd)
    with grpc.insecure_channel("%s:%d" % node.etcd, NO_PROXY) as channel:
        for first in range(0, 5 * OPERATIONS, OPERATIONS):
            numbers = range(first, first + OPERATIONS)
            puts = [{"request_put": {"key": b"k%05d" % number}} for number in numbers]
            etcdrpc.KVStub(channel).Txn(etcdrpc.TxnRequest(success=puts), PATIENCE)
    deleted = routes.ask("kv/deleterange", prefix("k"))
    assert (deleted["deleted"], deleted["header"]["revision"]) == ("70000", "7")
    assert routes.put("k69999", "new") == 8
    node.kill()
    node.start()

    routes = serving(node.etcd)
    assert routes.keys() == {"k69999": "new"}
    assert routes.ask("kv/range", prefix("k") | {"revision": 6, "limit": 1})["count"] == "70000"
    events = routes.create_watch(prefix("k699") | {"start_revision": 7}).events_until(8)
    seen = [(plain(event["kv"]["key"]), event["kv"]["mod_revision"]) for event in events]
    assert seen == [(f"k{number}", "7") for number in range(69_900, 70_000)] + [("k69999", "8")]


@with_settings("--etcd-request-bytes-max", "4MiB", "--etcd-history", "100ms")
def test_requests_may_be_larger_and_old_revisions_are_compacted(cluster):
    routes = serving(cluster.nodes[0].etcd)
    first = routes.put("k", "x" * 4_000_000)
    with pytest.raises(Refused, match="request is too large"):
        routes.put("k", "x" * 4_200_000)
    with pytest.raises(Refused, match="too many operations"):
        routes.ask("kv/txn", {"success": 129 * [{"request_range": {"key": b64("k")}}]})
    routes.put("k", "new")

    def is_compacted():
        try:
            routes.ask("kv/range", {"key": b64("k"), "revision": first, "keys_only": True})
        except Refused as refused:
            return "compacted" in refused.message
        return False

    poll(is_compacted, PATIENCE, "the compaction")
    assert routes.keys() == {"k": "new"}
