"""Patroni's own client of etcd, with the corrections under which a keeper runs it."""
import subprocess
import sys

import pytest
from _cluster import ROOT
from _etcd import b64, serving
from _tap import LONG_PATIENCE

pytestmark = pytest.mark.cluster(nodes=1, etcd=True)

MEMBERS = """
import sys
from asterias_sql import guard
from patroni.dcs import get_dcs
guard.install()

def member(name, **login):
    times = {"ttl": 600, "loop_wait": 5, "retry_timeout": 30}
    return get_dcs({"name": name, "scope": "s", "etcd3": {"hosts": sys.argv[1], **login}, **times})
"""
FAILOVER = """
old, new = member("old"), member("new")
old._client.put(old.sync_path, '{"leader": "old", "sync_standby": "other,new"}')
assert old.attempt_to_acquire_leader()
old._client.call_rpc("/lease/revoke", {"ID": old._lease})
assert new.attempt_to_acquire_leader()
new._client.put(new.sync_path, '{"leader": "new", "sync_standby": null}')
"""


def play(node, script):
    serving(node.etcd)
    command = [sys.executable, "-c", MEMBERS + script, "%s:%d" % node.etcd, str(node.resp[1])]
    return subprocess.run(
        command, cwd=ROOT / "python", capture_output=True, text=True, timeout=LONG_PATIENCE
    )


def test_a_primary_that_wakes_does_not_overwrite_its_successor(node):
    done = play(node, FAILOVER + 'old._client.put(old.leader_path, "old")')
    (held,) = serving(node.etcd).ask("kv/range", {"key": b64("/service/s/leader")})["kvs"]
    assert held["value"] == b64("new") and "replica restarts" in done.stderr


def test_it_does_not_take_the_place_of_a_successor_that_is_down(cluster):
    script = "new._client.deleterange(new.leader_path); print(not old.attempt_to_acquire_leader())"
    done = play(cluster.nodes[0], FAILOVER + script)
    assert done.stdout == "True\n", done.stderr


def test_a_late_renewal_of_patroni_4_does_not_take_a_key_that_is_free_again(cluster):
    script = """
old = member("old")
plain, key = guard.plain_call, guard.encoded(old.leader_path)
put = {"request_put": {"key": key, "value": guard.encoded("old")}}
if_free = {"compare": [{"key": key, "target": "CREATE", "create_revision": 0}], "success": [put]}
own = {"key": key, "target": "VALUE", "value": guard.encoded("old")}
renewal = {"compare": [own], "success": [put], "failure": [{"request_txn": if_free}]}

def behind_a_failover(client, method, *rest):
    if method == "/kv/txn":
        client.put(old.sync_path, '{"leader": "new"}')
    return plain(client, method, *rest)

for guard.plain_call in (plain, behind_a_failover):
    old._client.deleterange(old.leader_path)
    old._client.put(old.sync_path, '{"leader": "old", "sync_standby": "new"}')
    old._client.call_rpc("/kv/txn", renewal)
    print(guard.read(old._client, old.leader_path, None)[0] or "free")
"""
    done = play(cluster.nodes[0], script)
    assert done.stdout == "old\nfree\n", done.stderr


def test_commits_stop_waiting_only_for_a_standby_that_is_gone_and_cannot_be_promoted(cluster):
    script = """
import json
from types import SimpleNamespace as Some
guard.plain_choice = lambda ha: None
own = member("node1_a")
for names, leader, recorded, is_strict in (
    ("2 (node2_b,node3_c)", "node1_a", "node2_b", True),
    ("2 (node2_b,node3_c)", "node1_a", "node2_b,node3_c", True),
    ("2 (node2_b,node3_c)", "node3_c", None, True),
    ("node2_b", "node1_a", None, True),
    ("node3_c", "node1_a", None, True),
    ("*", "node1_a", None, True),
    ("*", "node1_a", None, False),
):
    own._client.put(own.sync_path, json.dumps({"leader": leader, "sync_standby": recorded}))
    changes = []
    postgres = Some(
        name="node1_a",
        synchronous_standby_names=lambda: names,
        pg_stat_replication=lambda: [{"application_name": "node2_b"}],
        sync_handler=Some(set_synchronous_standby_names=changes.append),
    )
    shared = Some(config=Some(data={"synchronous_mode_strict": is_strict}))
    guard.Ha.process_sync_replication(Some(state_handler=postgres, cluster=shared, dcs=own))
    print(*changes or ["stays"])
"""
    done = play(cluster.nodes[0], script)
    expected = ["['node2_b']", "stays", "stays", "stays", "['*']", "stays", "[]"]
    assert done.stdout.split() == expected, done.stderr


def test_a_lease_outlives_its_token(cluster):
    script = """
import redis
change = redis.Redis("127.0.0.1", int(sys.argv[2])).execute_command
change("ACL", "SETUSER", "copy", "on", ">first", "~*", "+@all")
one = member("one", username="copy", password="first")
one._client._token = one._client._token[:-4]
print(one._client.lease_keepalive(one._lease))
"""
    done = play(cluster.nodes[0], script)
    assert done.stdout == "600\n", done.stderr


def test_no_client_can_be_the_standby_that_commits_wait_for(cluster, tmp_path):
    script = f"""
from types import SimpleNamespace as Some
from patroni.postgresql.config import ConfigWriter
with ConfigWriter("{tmp_path}/conf") as writer:
    writer.write_param("synchronous_standby_names", "*")
name = open("{tmp_path}/conf").read().split("'")[1]
senders = [dict(pid=pid, application_name="node2_b") for pid in (7, 8)]
known = dict(synchronous_standby_names=name, pg_stat_replication=senders)
postgres = Some(_cluster_info_state_get=known.get, query=lambda _: [(8,)])
print(len(name) > 63, guard.Postgresql.synchronous_standby_names(postgres))
print([sender["pid"] for sender in guard.Postgresql.pg_stat_replication(postgres)])
"""
    done = play(cluster.nodes[0], script)
    assert done.stdout == "True *\n[8]\n", done.stderr


def test_a_fresh_copy_is_not_recovered_as_a_crashed_primary(cluster, tmp_path):
    script = f"""
from types import SimpleNamespace as Some
guard.plain_crash_recovery = lambda ha: "single user"
for _ in range(2):
    print(guard.Ha._handle_crash_recovery(Some(state_handler=Some(data_dir="{tmp_path}"))))
    open("{tmp_path}/backup_label", "w")
"""
    done = play(cluster.nodes[0], script)
    assert done.stdout == "single user\nNone\n", done.stderr
