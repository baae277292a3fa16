"""Runs Patroni with corrections, all of which Debian 12's version 3.0.2 needs.

1. A primary that wakes after its lease has ended writes the leader key over that of its successor,
   or takes it when the successor is down. The others then rewind to it, and lose their commits.
   Here a member gets that key only if it is free and the key `sync` names the member.
2. Patroni does not log in again when the renewal of its lease is refused for an old token.
3. Patroni compares its choice of standbys only with the key `sync`. So synchronous_standby_names
   keeps a standby that is lost before it has entered the key, and keeps its star when the strict
   mode ends. All commits then wait for ever. Here both are taken out.
4. Patroni's own commit can wait for a standby, and Patroni then never replaces that standby.
5. Patroni checks only once whether a standby needs a rewind, and by the timeline that the standby
   asks for. A standby that replays the old timeline past the fork then never follows the primary.
   Here the check is repeated until the standby replays the primary's timeline."""
import contextlib
import json
import os
import re
from typing import Any

import etcd
from patroni.dcs import etcd3
from patroni.ha import Ha
from patroni.postgresql import Postgresql

from .cluster import decoded, encoded
from .home import say

Message = dict[str, Any]
plain_call = etcd3.Etcd3Client.call_rpc
plain_choice, plain_query = Ha.process_sync_replication, Postgresql.query
plain_follow = Ha.follow


def read(client: Any, key: str, retry: Any) -> tuple[str, Message]:
    """The value, and the condition that it is unchanged."""
    found = plain_call(client, "/kv/range", {"key": encoded(key)}, retry).get("kvs", [{}])[0]
    unchanged = {"key": encoded(key), "target": "MOD", "mod_revision": found.get("mod_revision", 0)}
    return decoded(found.get("value", "")), unchanged


def take_lead(client: Any, transaction: Message, retry: Any) -> Message:
    put = transaction["success"][0]["request_put"]
    key, member = decoded(put["key"]), decoded(put["value"])
    holder, same_holder = read(client, key, retry)
    text, same_sync = read(client, key.removesuffix("leader") + "sync", retry)
    sync = json.loads(text or "{}")
    heirs = [sync.get("leader") or member, *(sync.get("sync_standby") or "").split(",")]
    if holder not in ("", member) or member not in heirs:
        return {}
    if "failure" in transaction:  # Patroni 4 takes a free key there, past the conditions
        transaction = {"success": transaction["success"]}
    conditions = [*transaction.get("compare", []), same_holder, same_sync]
    return dict(plain_call(client, "/kv/txn", transaction | {"compare": conditions}, retry))


def call(client: Any, method: str, fields: Message, retry: Any = None) -> Any:
    transaction = {"success": [{"request_put": fields}]} if method == "/kv/put" else fields
    put = transaction.get("success", [{}])[0].get("request_put")
    if put and decoded(put["key"]).endswith("/leader"):
        answer = take_lead(client, transaction, retry)
        if method == "/kv/put" and not answer.get("succeeded"):  # Patroni would not look at it
            say("another replica has become the primary, so this replica restarts")
            os._exit(1)
        return answer
    try:
        return plain_call(client, method, fields, retry)
    except etcd3.InvalidAuthToken:
        if method != "/lease/keepalive":
            raise
        client.authenticate()
        return plain_call(client, method, fields, retry)


def without_stale(names: str, needed: set[str], is_strict: bool) -> list[str] | None:
    """The standbys that commits should wait for, or None if `names` can stay."""
    named = re.findall(r"node\d+_\w+", names)
    kept = [name for name in named if name in needed]
    if kept == named and (is_strict or names != "*"):
        return None
    return kept or (["*"] if is_strict else [])


def choose_standbys(ha: Any) -> None:
    """A standby that the key `sync` names may be promoted, so commits always wait for it."""
    postgres, shared = ha.state_handler, ha.cluster.config
    names = postgres.synchronous_standby_names() or ""
    needed = {standby["application_name"] for standby in postgres.pg_stat_replication()}
    is_strict = not shared or shared.data.get("synchronous_mode_strict", True)
    if without_stale(names, needed, is_strict) is not None:
        # Patroni's own view of the key may be older than its last write.
        with contextlib.suppress(etcd.EtcdException):
            sync = json.loads(read(ha.dcs._client, ha.dcs.sync_path, None)[0] or "{}")
            needed |= set((sync.get("sync_standby") or "").split(","))
            kept = without_stale(names, needed, is_strict)
            if kept is not None and sync.get("leader") == postgres.name:
                say(f"commits now wait for {', '.join(kept) or 'no standby'}, and not for {names}")
                postgres.sync_handler.set_synchronous_standby_names(kept)
    plain_choice(ha)


def query(postgres: Any, text: str, *values: Any, **options: Any) -> Any:
    if text == "SELECT pg_catalog.txid_current()":
        text = f"SET LOCAL synchronous_commit = off; {text}"
    return plain_query(postgres, text, *values, **options)


def follow(ha: Any, *values: Any, **options: Any) -> Any:
    postgres, timeline = ha.state_handler, ha.cluster.leader and ha.cluster.leader.timeline
    if timeline and postgres.role == "replica" and postgres.state == "running":
        if postgres.replica_cached_timeline(timeline) != timeline:
            ha._rewind.trigger_check_diverged_lsn()
    return plain_follow(ha, *values, **options)


def install() -> None:
    etcd3.Etcd3Client.call_rpc = call
    Ha.process_sync_replication, Postgresql.query = choose_standbys, query
    Ha.follow = follow
    Postgresql.received_timeline = lambda _: None  # Patroni then asks for the replayed timeline


if __name__ == "__main__":
    from patroni.__main__ import main

    install()
    main()
