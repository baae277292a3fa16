"""Watches and leases over lost leaders and slow clients."""
import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from _etcd import ALL_KEYS, WITH_PORT, Refused, Routes, b64, plain, prefix, serving
from _tap import PATIENCE, poll

pytestmark = pytest.mark.cluster(nodes=1, **WITH_PORT)


@pytest.fixture
def routes(node):
    return serving(node.etcd)


def revisions(events):
    return [int(event["kv"]["mod_revision"]) for event in events]


def put_surely(routes, key):
    """A put that has timed out may have taken effect, so it may take two revisions."""

    return poll(lambda: routes.put(key), PATIENCE, f"the put of {key}", ignoring=Refused)


@pytest.mark.cluster(**WITH_PORT)
def test_a_watch_misses_nothing_and_leases_go_on_when_the_leader_is_killed(cluster):
    serving(cluster.nodes[0].etcd)
    leader = cluster.leader("@etcd")
    watching, writing = (serving(n.etcd) for n in cluster.nodes if n is not leader)
    stream = watching.create_watch(ALL_KEYS)
    long, short = (writing.ask("lease/grant", {"TTL": ttl})["ID"] for ttl in (600, 2))
    writing.put("long", lease=long)
    with contextlib.suppress(Refused):  # on a slow machine the lease has ended already
        writing.put("short", lease=short)
    for number in range(40):
        if number == 20:
            leader.kill()
        put_surely(writing, f"k{number}")
    poll(lambda: "short" not in serving(writing.address).keys(), PATIENCE, "the end of the lease")
    last = put_surely(writing, "last")
    assert revisions(stream.events_until(last)) == list(range(2, last + 1))
    assert writing.ask("lease/keepalive", {"ID": long})["result"]["TTL"] == "600"
    assert "long" in watching.keys()


def test_a_client_that_reads_late_receives_everything_and_holds_up_no_other(node, routes):
    slow = routes.watch({"create_request": prefix("k") | {"prev_kv": True}})
    quick = routes.watch({"create_request": {"key": b64("last")}})
    assert slow.next()["created"] and quick.next()["created"]
    routes.put("k", "x" * 500_000)
    for _ in range(24):
        last = routes.put("k", ignore_value=True)
    assert revisions(quick.events_until(routes.put("last"))) == [last + 1]
    assert node.metric("asterias_etcd_events_total") < 25
    assert revisions(slow.events_until(last)) == list(range(2, last + 1))


def test_progress_comes_behind_the_events_of_all_watches(routes):
    for batch in range(12):
        puts = [{"request_put": {"key": b64(f"k{batch}/{i}")}} for i in range(100)]
        routes.ask("kv/txn", {"success": puts})
    last = routes.put("other")
    stream = routes.watch(
        {"create_request": prefix("k") | {"start_revision": 1}},
        {"create_request": prefix("k") | {"start_revision": 1, "filters": ["NOPUT"]}},
        {"progress_request": {}},
    )
    events = 0
    while (response := stream.next()).get("watch_id") != "-1":
        events += len(response.get("events", []))
    assert (events, response["header"]["revision"]) == (1200, str(last))


def test_a_watch_that_resumes_behind_a_header_misses_nothing(routes):
    written = []
    for number in range(4):
        written.append(routes.put(f"k{number}"))
        routes.put("other", "x" * 1_100_000)  # one read of changes ends behind it
    seen, start = [], 1
    while written[-1] not in seen and start <= written[-1]:
        stream = routes.create_watch(prefix("k") | {"start_revision": start})
        response = stream.next()
        stream.link.close()
        seen += revisions(response["events"])
        start = int(response["header"]["revision"]) + 1
    assert seen == written


def test_a_revocation_deletes_all_keys_of_the_lease_in_one_revision(routes):
    lease = routes.ask("lease/grant", {"TTL": 600})["ID"]
    for batch in range(5):
        keys = [b64(f"{batch}/{i}".ljust(65_000)) for i in range(16)]
        puts = [{"request_put": {"key": key, "lease": lease}} for key in keys]
        last = int(routes.ask("kv/txn", {"success": puts})["header"]["revision"])
    revoked = int(routes.ask("lease/revoke", {"ID": lease})["header"]["revision"])
    assert "count" not in routes.ask("kv/range", ALL_KEYS | {"revision": revoked})
    assert revoked == last + 1


def test_a_large_revision_comes_in_fragments(routes):
    for key in "ab":
        routes.put(key, "x" * 1_000_000)
    stream = routes.create_watch(ALL_KEYS | {"prev_kv": True, "fragment": True})
    routes.ask("kv/deleterange", ALL_KEYS)
    parts = [stream.next(), stream.next()]
    assert [(plain(p["events"][0]["kv"]["key"]), p.get("fragment")) for p in parts] == [
        ("a", True),
        ("b", None),
    ]


def test_a_revision_comes_whole_even_if_it_exceeds_a_reply_of_the_leader(routes):
    for number in range(32):
        routes.put(f"{'a' if number < 18 else 'b'}{number}", "x" * 1_000_000)
    ranges = prefix("a"), ALL_KEYS
    fits, too_long = (routes.watch({"create_request": one | {"prev_kv": True}}) for one in ranges)
    assert fits.next()["created"] and too_long.next()["created"]
    revision = int(routes.ask("kv/deleterange", ALL_KEYS)["header"]["revision"])
    assert revisions(fits.next()["events"]) == 18 * [revision]
    assert revisions(too_long.next()["events"]) == 32 * [revision]
    later = routes.put("a")
    assert revisions(fits.next()["events"]) == revisions(too_long.next()["events"]) == [later]


def test_watches_that_are_served_over_several_turns_miss_nothing(routes):
    stream = routes.watch(*1500 * [{"create_request": ALL_KEYS}])
    ids = [stream.next().get("watch_id") for _ in range(1500)]
    written = [routes.put(key) for key in "aba"]
    seen = {one: [] for one in ids}
    while ids:
        response = stream.next()
        seen[response.get("watch_id")] += revisions(response["events"])
        if seen[response.get("watch_id")] == written:
            ids.remove(response.get("watch_id"))
    assert len(seen) == 1500


def test_a_compaction_frees_the_space_by_itself(routes):
    for _ in range(20):
        last = routes.put("k", "x" * 999)
    assert routes.ask("maintenance/status")["dbSize"] == "20000"
    routes.ask("kv/compaction", {"revision": last})
    poll(lambda: routes.ask("maintenance/status")["dbSize"] == "1000", PATIENCE, "the sweep")


@pytest.mark.cluster(etcd=True)
def test_watches_end_with_their_node_and_if_asked_with_the_majority(cluster):
    last, stopped, killed = (serving(node.etcd) for node in cluster.nodes)
    last.headers["Grpc-Metadata-Hasleader"] = "true"
    streams = [routes.watch({"create_request": ALL_KEYS}) for routes in (last, stopped)]
    assert all(stream.next()["created"] for stream in streams)
    revision = put_surely(killed, "k")
    assert all(stream.events_until(revision) for stream in streams)
    assert cluster.nodes[1].terminate(PATIENCE) == 0
    with pytest.raises(Refused, match="server stopped"):
        streams[1].next()
    cluster.nodes[2].kill()
    with ThreadPoolExecutor() as pool:
        unasked = pool.submit(Routes(last.address).watch, {"create_request": ALL_KEYS})
        with pytest.raises(Refused, match="no leader"):
            streams[0].next()
        # Clients resume after any other error of this code.
        answer = json.load(unasked.result().response)
        assert answer["code"] == 14 and answer["message"] != "etcdserver: no leader"
