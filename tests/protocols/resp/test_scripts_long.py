"""Scripts that leave the event loop: they outlast command-timeout, hold up others with BUSY, can be
killed, and ask their node."""
import pytest
from _cluster import COMMAND_TIMEOUT, PATIENT
from _resp import Error, encode, send
from _tap import PATIENCE, SHORT_PATIENCE, poll

pytestmark = pytest.mark.together
LEAVE_LOOP = "for _ = 1, 2e6 do end "
RUNS = "asterias_group_background_commands_total"


@pytest.fixture(scope="module")
def nodes(start_shared):
    """The leader of the keyspace `app`, and another node."""
    options = ["--balance", "off", *PATIENT]
    cluster = start_shared(keyspaces=["app"], options=options)
    return cluster.leader("app"), cluster.followers("app")[0]


def test_a_script_outlasts_the_patience_of_its_gateway(nodes):
    wait = "while os.clock() < 2.5 do end "  # a gateway asks another node after two silent seconds
    with nodes[1].resp_client(PATIENCE) as writer, nodes[1].resp_client(PATIENCE) as reader:
        nodes[1].call("CONFIG", "SET", "command-timeout", "2s")
        before = nodes[0].metric(RUNS)
        reader.send(encode("EVAL_RO", wait + "return 'read'", 1, "app:n"))
        poll(lambda: nodes[0].metric(RUNS) > before, SHORT_PATIENCE, "the start of the script")
        writer.send(encode("EVAL", wait + "return redis.call('incr', KEYS[1])", 1, "app:n"))
        writer.send(encode("INCR", "app:n"))
        replies = [reader.reply(), writer.reply(), writer.reply()]
        nodes[1].call("CONFIG", "SET", "command-timeout", COMMAND_TIMEOUT)
    assert replies == [b"read", 1, 2]


def test_a_pipeline_with_more_work_than_the_timeout_fails_no_client(nodes):
    work = "while os.clock() < 0.05 do end return redis.call('incr', KEYS[1])"
    for node in nodes:
        node.call("CONFIG", "SET", "command-timeout", "2s")
    try:
        with nodes[1].resp_client(PATIENCE) as batch:
            across = encode("MSET", "app:last", 1, "last", 1)
            batch.send(encode("EVAL", work, 1, "app:done") * 70 + across)
            assert [batch.reply() for _ in range(20)] == list(range(1, 21))
            assert nodes[0].call("INCR", "app:bystander") == 1
            assert [batch.reply() for _ in range(51)] == [*range(21, 71), "OK"]
    finally:
        for node in nodes:
            node.call("CONFIG", "SET", "command-timeout", COMMAND_TIMEOUT)


def test_a_busy_script_is_killed_through_another_node_and_leaves_nothing(nodes):
    leader, other = nodes
    assert send(other.resp, [("SCRIPT", "KILL")])[0].code == "NOTBUSY"
    leader.call("CONFIG", "SET", "lua-time-limit", 10)
    with leader.resp_client(PATIENCE) as client:
        client.send(encode("EVAL", "redis.call('set', KEYS[1], 1) while 1 do end", 1, "app:left"))
        poll(
            lambda: "BUSY" in str(send(other.resp, [("GET", "app:left")])[0]),
            SHORT_PATIENCE,
            "the refusal",
        )
        assert send(other.resp, [("SET", "app:refused", 1)])[0].code == "BUSY"
        assert other.call("SET", "elsewhere", 1) == "OK"
        assert other.call("SCRIPT", "KILL") == "OK"
        reply = client.reply()
        assert isinstance(reply, Error) and "killed" in str(reply)
        leader.call("CONFIG", "SET", "lua-time-limit", 5000)
        assert client.call("EXISTS", "app:left", "app:refused") == 0


@pytest.mark.parametrize("beginning", ["", LEAVE_LOOP], ids=["short", "long"])
def test_a_script_asks_its_node_and_takes_effect_once(nodes, beginning):
    script = """return {redis.call('incr', KEYS[1]), redis.call('publish', 'news', 'once'),
        redis.call('pubsub', 'numsub', 'news', 'none'), redis.call('pubsub', 'channels', 'n*'),
        redis.call('info', 'server'):find('uptime_in_seconds') ~= nil,
        redis.call('wait', 0, 0) >= 0, redis.call('command', 'count') > 200}"""
    with nodes[0].resp_client(PATIENCE) as listener, nodes[1].resp_client(PATIENCE) as client:
        listener.call("SUBSCRIBE", "news")
        client.call("DEL", "app:asked")
        reply = client.call("EVAL", beginning + script, 1, "app:asked")
        assert reply == [1, 1, [b"news", 1, b"none", 0], [b"news"], 1, 1, 1]
        nodes[0].call("PUBLISH", "news", "last")
        assert [listener.reply()[2], listener.reply()[2]] == [b"once", b"last"]
        listener.call("UNSUBSCRIBE")


def test_a_function_that_runs_again_for_an_answer_does_not_see_its_first_run(nodes):
    body = f"{LEAVE_LOOP} runs = runs + 1 redis.call('publish', 'calls', runs) return runs"
    code = f"#!lua name=lib\nlocal runs = 0 redis.register_function('f', function() {body} end)"
    with nodes[0].resp_client(PATIENCE) as listener, nodes[1].resp_client(PATIENCE) as client:
        listener.call("SUBSCRIBE", "calls")
        client.call("FUNCTION", "LOAD", code)
        assert client.call("FCALL", "f", 1, "app:k") == 1
        assert listener.reply()[2] == b"1"
