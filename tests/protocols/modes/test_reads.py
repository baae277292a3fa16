"""Bounded reads and tokens, and the commands that choose them."""
import pytest
from _http import Http
from _modes import as_evidence, create, number_of, patiently, with_evidence
from _resp import Error, attempt, pipeline, refusal
from _tap import PATIENCE, poll

NEAR = "asterias_router_bounded_reads_total"


@pytest.fixture(scope="module")
def three(start_shared):
    return start_shared(keyspaces=["orders"])


@pytest.fixture
def follower(three):
    return three.followers()[0]


@pytest.fixture
def client(follower):
    with follower.resp_client() as connection:
        yield connection


def await_near_read(node, client, *words):
    """The evidence of a read that the copy on this node has answered under its bound."""

    def near():
        before = node.metric(NEAR)
        evidence = with_evidence(client, *words)[1]
        return node.metric(NEAR) > before and evidence

    return poll(near, PATIENCE, "a read from the near copy")


def test_a_choice_holds_for_a_request_a_connection_or_a_keyspace(three, follower, client):
    evidence = await_near_read(follower, client, "ASTERIAS.WITH", "AGE=30s lag=5", "GET", "k")
    assert (evidence["mode"], evidence["node"]) == ("cp", number_of(follower))
    assert evidence["age-ms"] <= 30_000 and evidence["lag"] <= 5
    before = follower.metric(NEAR)
    assert with_evidence(client, "GET", "k")[1]["age-ms"] == 0
    client.call("ASTERIAS.CONSISTENCY", "age=30s")
    for choice in ("linearizable", "default"):
        client.call("ASTERIAS.WITH", choice, "GET", "k")
    assert follower.metric(NEAR) == before
    await_near_read(follower, client, "MGET", "k", "l")
    client.call("RESET")
    create(three, "news", "--consistency", "age=30s")
    await_near_read(follower, client, "GET", "news:1")
    before = follower.metric(NEAR)
    client.call("ASTERIAS.WITH", "linearizable", "GET", "news:1")
    client.call("GET", "k")
    assert follower.metric(NEAR) == before


def test_words_add_up_until_default_or_reset(client):
    def after(*words):
        assert client.call("ASTERIAS.CONSISTENCY", *words) == "OK"
        return client.call("ASTERIAS.CONSISTENCY")

    assert after("Age=1.5s,", "lag=7") == b"age=1500ms,lag=7"
    assert after("own w=1") == b"age=1500ms,lag=7,w=1,own"
    assert after("default", "r=2") == b"r=2"
    for word in ("fast", "age=5", "token=00", "context=00"):
        assert word.split("=")[0] in refusal(client, "ASTERIAS.CONSISTENCY", "w=1", word)
    assert client.call("ASTERIAS.CONSISTENCY") == b"r=2"
    assert "'GET' is no word" in refusal(client, "ASTERIAS.WITH", "GET", "k", "l")
    assert "name their keys" in refusal(client, "ASTERIAS.WITH", "own", "DBSIZE")
    client.call("RESET")
    assert client.call("ASTERIAS.CONSISTENCY") == b"default"
    assert as_evidence(client.call("ASTERIAS.EVIDENCE"))["mode"] is None


def test_watch_tracking_and_waiting_ask_the_leader(follower, client):
    client.call("ASTERIAS.CONSISTENCY", "age=30s")
    await_near_read(follower, client, "GET", "k")
    before = follower.metric(NEAR)
    assert client.call("XREAD", "BLOCK", 1, "STREAMS", "s", 0) is None
    for begin, end in [("WATCH w", "UNWATCH"), ("CLIENT TRACKING ON", "CLIENT TRACKING OFF")]:
        client.call(*begin.split())
        client.call("GET", "k")
        client.call("ASTERIAS.WITH", "age=1h", "GET", "k")
        client.call(*end.split())
    assert follower.metric(NEAR) == before
    await_near_read(follower, client, "GET", "k")


def test_a_connection_reads_its_own_writes(follower, client):
    client.call("ASTERIAS.CONSISTENCY", "own,age=1h")
    await_near_read(follower, client, "GET", "own")
    for i in range(100):
        value = b"%d" % i
        writes = [("SET", "own", value), ("MSET", "own", value, "orders:own", value)][i % 2]
        if i % 4 < 2:
            assert pipeline(client, writes, ("GET", "own")) == ["OK", value]
        else:
            assert (client.call(*writes), client.call("GET", "own")) == ("OK", value)


def test_a_token_carries_writes_to_another_node_and_port(three, follower, client):
    await_near_read(follower, client, "ASTERIAS.WITH", "age=1h", "GET", "sent")
    web = Http(follower)
    with three.leader().resp_client() as writer:
        for i in range(40):
            value = b"%d" % i
            both = ["orders:sent", value] if i % 2 else []
            token = with_evidence(writer, "MSET", "sent", value, *both)[1]["token"]
            choice = f"age=1h,token={token}"
            for key in ["sent", *both[:1]]:
                assert client.call("ASTERIAS.WITH", choice, "GET", key) == value
            assert web.ask("GET", "/v1/kv/sent", asterias_consistency=choice).body == value
    token = web.ask("PUT", "/v1/kv/sent", b"web").ok().headers["Asterias-Token"]
    client.call("ASTERIAS.CONSISTENCY", f"token={token}")
    assert client.call("GET", "sent") == b"web"
    await_near_read(follower, client, "GET", "sent")


def test_evidence_describes_the_command_before_it(three, client):
    create(three, "cart", "--mode", "ap")
    told = ("ASTERIAS.EVIDENCE",)
    slow, quick = ("INCR", "n"), ("ASTERIAS.WITH", "r=1", "GET", "cart:1")
    replies = pipeline(client, *20 * [slow, quick, told, quick, slow, told])
    assert [as_evidence(reply)["mode"] for reply in replies[2::3]] == 20 * ["ap", "cp"]


def test_http_takes_a_choice_and_shows_the_evidence(follower):
    web = Http(follower)
    answer = web.command("SET", "web", "v").ok()
    evidence = f"mode=cp, node={answer['leader']}, age-ms=0, lag=0"
    assert answer.headers["Asterias-Evidence"] == evidence
    choice = f"age=1min, token={answer.headers['Asterias-Token']}"
    for request in [
        ("GET", "/v1/kv/web"),
        ("POST", "/v1/command", ["GET", "web"]),
        ("POST", "/v1/transaction", [["GET", "web"], ["TTL", "web"]]),
    ]:
        before = follower.metric(NEAR)

        def is_near():
            web.ask(*request, asterias_consistency=choice).ok()
            return follower.metric(NEAR) > before

        poll(is_near, PATIENCE, f"{request} at the near copy")
    assert web.call("ASTERIAS.WITH", "linearizable", "GET", "web") == "v"
    web.ask("GET", "/v1/kv/web", asterias_consistency="age=soon").refused(400, "'age=soon'")
    web.ask("GET", "/v1/kv/web", asterias_consistency="own").refused(400, "Asterias-Token")
    web.command("ASTERIAS.CONSISTENCY", "own").refused(400, "NOCONNECTION")


def test_a_copy_without_a_leader_answers_only_within_the_bound(start_cluster):
    cluster = start_cluster(options=["--command-timeout", "1s"])
    alone = cluster.followers()[0]
    with alone.resp_client() as client:
        poll(lambda: attempt(client, "SET", "k", "v") == "OK", PATIENCE, "a write")
        client.call("ASTERIAS.CONSISTENCY", "own")
        await_near_read(alone, client, "ASTERIAS.WITH", "age=1h", "GET", "k")
        for node in cluster.nodes:
            if node is not alone:
                node.kill()
        fresh = ("ASTERIAS.WITH", "age=200ms", "GET", "k")
        poll(lambda: isinstance(attempt(client, *fresh), Error), PATIENCE, "the end of the bound")
        reply, evidence = patiently(client, "ASTERIAS.WITH", "age=1h", "GET", "k")
        assert reply == b"v" and evidence["age-ms"] >= 200
