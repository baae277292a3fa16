"""What operators see of etcd's store: asterias etcd status, and the findings of asterias why."""
import json

import pytest
from _cli import asterias
from _cluster import run
from _etcd import ALL_KEYS, WITH_PORT, b64, serving
from _tap import PATIENCE, poll


@pytest.mark.cluster(nodes=2, **WITH_PORT)
def test_the_status_follows_the_store_and_why_warns_before_the_quota_is_reached(cluster):
    first, second = cluster.nodes

    def status():
        return json.loads(asterias(first, "etcd", "status", "--json"))

    def advice():
        found = json.loads(run("why", "--json", "--node", "%s:%d" % first.http).stdout)["findings"]
        return [one["next"] for one in found if one["what"].startswith("etcd's store has")]

    assert asterias(first, "etcd", "status") == "No client has used the etcd port.\n"
    routes = serving(second.etcd)
    leases = [routes.ask("lease/grant", {"TTL": 600})["ID"] for _ in range(3)]
    for key, granted in zip("abc", leases):
        routes.put(key, "x" * 9, lease=granted)
    routes.ask("lease/revoke", {"ID": leases[0]})
    routes.ask("kv/deleterange", {"key": b64("b")})
    for _ in range(9):
        last = routes.put("k", "x" * 99_999)
    stream = routes.watch({"create_request": ALL_KEYS})
    assert stream.next()["created"]
    wanted = {"revision": last, "compacted": 0, "keys": 2, "leases": 2}
    wanted |= {"present_bytes": 100_010, "history_bytes": 800_022}
    assert {name: value for name, value in status().items() if name in wanted} == wanted
    poll(lambda: [node["watches"] for node in status()["nodes"]] == [0, 1], PATIENCE, "the watch")
    assert f"Revision {last}, never compacted.\n2 keys" in asterias(first, "etcd", "status")
    assert not advice()

    cluster.keyspace("set", "@etcd", "--bytes-max", "1MiB")
    assert poll(advice, PATIENCE, "the warning")[0].startswith(f"Run etcdctl compaction {last},")
    routes.ask("kv/compaction", {"revision": last})
    poll(lambda: status()["history_bytes"] == 0, PATIENCE, "the sweep")
    poll(lambda: not advice(), PATIENCE, "the end of the warning")
    assert status()["compacted"] == last
