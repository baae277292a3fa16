"""Queues and feeds that call services."""
import collections
import json
import threading

import pytest
from _calls import service
from _cli import CHECK_FAILED, USAGE, asterias, told
from _cluster import fetch
from _locks import fields, surely
from _resp import Error
from _tap import PATIENCE, poll


def deliver(node, name, **rule):
    text = json.dumps({"service": name, **rule})
    assert surely(node, "PROXY.SET", "delivery", name, text) in (0, 1)


def figures(node, queue):
    reply = surely(node, "QUEUE.INFO", queue)
    return collections.defaultdict(int, {} if isinstance(reply, Error) else fields(reply))


def await_figure(node, queue, name, least):
    poll(lambda: figures(node, queue)[name] >= least, PATIENCE, f"{name} of {queue}")


def await_finding(node, text):
    poll(lambda: text in fetch(node.http, "/v1/why"), PATIENCE, f"the finding '{text}'")


def test_the_status_decides_what_becomes_of_a_message(node):
    def answer(seen):
        if seen.body == b"third" and seen.headers["delivery-attempt"] == "3":
            return 204, {}, b""
        status = {b"bad": 422, b"later": 429}.get(seen.body, 404)
        return status, {"Retry-After": "600"} if status == 429 else {}, b""

    surely(node, "QUEUE.CREATE", "jobs", "ATTEMPTS", 3, "BACKOFF", 1)
    for body in ("third", "never", "bad", "later"):
        surely(node, "QUEUE.PUT", "jobs", body, "CONTENTTYPE", "text/x-job")
    with service(node, "work", answer) as seen:
        words = ["--queue", "jobs", "--service", "work", "--path", "/do?x=1"]
        asterias(node, "service", "deliver", "work", *words)
        await_figure(node, "jobs", "dead", 2)
        await_figure(node, "jobs", "acked", 1)
        poll(lambda: any(one.body == b"later" for one in seen), PATIENCE, "the fourth call")
        await_figure(node, "jobs", "delayed", 1)
    assert figures(node, "jobs")["delayed"] == 1
    calls = collections.Counter((one.body, one.headers["idempotency-key"]) for one in seen)
    assert len({key for _, key in calls}) == len(calls) == 4
    attempts = {body: count for (body, _), count in calls.items()}
    assert attempts == {b"third": 3, b"never": 3, b"bad": 1, b"later": 1}
    assert {(one.method, one.target, one.headers["content-type"]) for one in seen} == {
        ("POST", "/do?x=1", "text/x-job")
    }
    assert seen[0].headers["asterias-user"] == "delivery work"
    assert 'asterias_delivery_messages_total{outcome="rejected"} 1' in fetch(node.http, "/metrics")


def test_a_service_that_is_away_uses_up_no_attempt(node):
    surely(node, "QUEUE.CREATE", "once", "ATTEMPTS", 1)
    surely(node, "QUEUE.PUT", "once", "precious")
    deliver(node, "away", queue="once")
    await_finding(node, "away has no healthy instance")
    assert figures(node, "once")["delivered"] == 0
    asterias(node, "service", "breaker", "away", "open")
    with service(node, "away") as seen:
        await_figure(node, "once", "delivered", 3)
        asterias(node, "service", "breaker", "away", "auto")
        await_figure(node, "once", "acked", 1)
    assert [one.headers["delivery-attempt"] for one in seen] == ["1"]


def test_a_service_that_keeps_failing_shows_in_why(node):
    surely(node, "QUEUE.CREATE", "doomed", "BACKOFF", 1, "ATTEMPTS", 6)
    surely(node, "QUEUE.PUT", "doomed", "x")
    with service(node, "ill", lambda _: (403, {}, b"")):
        deliver(node, "ill", queue="doomed")
        await_finding(node, "most recently with the status 403")
    asterias(node, "service", "deliver", "ill", "--remove")
    poll(lambda: "delivery ill" not in fetch(node.http, "/v1/why"), PATIENCE, "the end of it")


def test_long_calls_keep_their_messages_also_when_the_rule_is_removed(node):
    release = threading.Event()
    for body in "abc":
        surely(node, "QUEUE.PUT", "long", body)
    with service(node, "slow", lambda _: release.wait(PATIENCE) and (200, {}, b"")) as seen:
        deliver(node, "slow", queue="long", lease="1s", concurrency=2)
        poll(lambda: len(seen) == 2, PATIENCE, "two calls")
        asterias(node, "service", "deliver", "slow", "--remove")
        # This key tells the time: the first leases have run out when it is gone.
        surely(node, "SET", "clock", 1, "PX", 1300)
        poll(lambda: surely(node, "EXISTS", "clock") == 0, PATIENCE, "the end of a lease")
        release.set()
        await_figure(node, "long", "acked", 2)
        assert (figures(node, "long")["ready"], len(seen)) == (1, 2)


def test_a_gap_in_a_feed_reaches_the_service_and_why(node):
    with service(node, "index") as seen:
        deliver(node, "index", feed={"prefix": ""})
        await_figure(node, "delivery:index:cursor", "unacked", 1)
        surely(node, "SET", b"\xff", "one")
        poll(lambda: seen, PATIENCE, "the event")
        first = json.loads(seen[0].body)
        assert (first["event"], first["key"], first["value"]) == ("put", {"base64": "/w=="}, "one")
        await_finding(node, "keeps no history")
        # A new keyspace may hold keys of the prefix, which makes the cursor void.
        asterias(node, "keyspace", "create", "cart")
        await_finding(node, "the delivery index has missed changes")

        # The creation has several steps, so a second gap may stand for a write.
        def goes_on():
            surely(node, "SET", "cart:1", "two")
            return any(b"cart:1" in one.body for one in seen)

        poll(goes_on, PATIENCE, "the next event")
        assert {json.loads(one.body)["event"] for one in seen} == {"put", "gap"}
    asterias(node, "service", "deliver", "index", "--remove")


def test_a_feed_goes_on_with_a_gap_after_a_restore_into_a_new_cluster(start_cluster, tmp_path):
    old, new = (start_cluster(nodes=1).nodes[0] for _ in "ab")
    deliver(old, "index", feed={"prefix": ""}, lease="2s")
    await_figure(old, "delivery:index:cursor", "unacked", 1)
    asterias(old, "backup", tmp_path / "saved")
    asterias(new, "restore", tmp_path / "saved")
    await_finding(new, "the cursor is from another cluster")


@pytest.mark.parametrize(
    "words, named",
    [
        (["--service", "a"], "queue or feed or topic is missing"),
        (["--service", "a", "--prefix", "a", "--set", "feed.key=b"], "one of key, prefix"),
        (["--service", "a", "--queue", "q", "--path", "do"], "begins with a slash"),
        (["--service", "a", "--queue", "q", "--concurrency", 0], "1 to 256"),
        (["--service", "a", "--queue", "delivery:a:cursor"], "cursor"),
    ],
)
def test_a_wrong_delivery_is_refused_by_name(node, words, named):
    assert named in asterias(node, "service", "deliver", "wrong", *words, code=USAGE)


def test_each_event_enters_the_queue_once_while_every_node_is_killed(cluster):
    cluster.keyspace("set", "default", "--history", "on")
    keys = []
    with service(cluster.nodes[0], "audit") as seen:
        deliver(cluster.nodes[0], "audit", feed={"prefix": "order:"}, lease="1s")
        await_figure(cluster.nodes[0], "delivery:audit:cursor", "unacked", 1)
        for victim in cluster.nodes:
            writer = cluster.nodes[victim.index - 1]
            for i in range(40):
                if i == 20:
                    victim.kill()
                keys.append(f"order:{victim.index}:{i}")
                surely(writer, "SET", keys[-1], 1, "NX")
            if victim.index == 0:
                stats = told(writer, "service", "stats", code=CHECK_FAILED)["nodes"]
                assert ["error" in one for one in stats].count(True) == 1 and len(stats) == 3
            cluster.revive(victim)
        calls = lambda: {one.headers["idempotency-key"]: one.body for one in [*seen]}  # noqa: E731
        await_figure(writer, "delivery:audit", "acked", len(keys))
        assert sorted(json.loads(body).get("key") for body in calls().values()) == sorted(keys)
        assert figures(writer, "delivery:audit")["put"] == len(keys)
