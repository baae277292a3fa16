"""ASTERIAS.WITH is no way past a right, a pause or a record."""
import pytest
from _resp import encode, pipeline, refusal
from _tap import PATIENCE, poll
from _users import add_user, close, http_as, logged_in

WITH = ("ASTERIAS.WITH", "age=1s")
FENCE = ("ASTERIAS.FENCE", "own:job", 26 * "1")


@pytest.fixture(scope="module")
def node(start_shared):
    close(cluster := start_shared(nodes=1))
    add_user(cluster.nodes[0], "reader", "--role", "reader")
    add_user(cluster.nodes[0], "ann", "--role", "writer", "--keys", "own:*")
    return cluster.nodes[0]


def test_the_inner_command_needs_its_rights(node):
    with logged_in(node, "reader") as reader, logged_in(node, "ann") as ann:
        assert ann.call(*WITH, "SET", "own:k", "v") == "OK"
        assert reader.call(*WITH, "GET", "own:k") == b"v"
        for client, words in [
            (reader, ("SET", "own:k", "w")),
            (reader, ("DEL", "own:k")),
            (ann, ("GET", "secret")),
            (ann, ("MGET", "own:k", "secret")),
            (ann, ("BLPOP", "secret", 0)),
            (ann, ("FUNCTION", "FLUSH")),
            (ann, ("EVAL", "return redis.call('GET', 'secret')", 1, "own:k")),
        ]:
            assert "NOPERM" in refusal(client, *WITH, *words), words
    http_as(node, "ann").command(*WITH, "GET", "secret").refused(403)
    with logged_in(node, "root") as root:
        told = root.call("ACL", "DRYRUN", "ann", *WITH, "MGET", "own:k", "secret")
        assert told.endswith(b"access the 'secret' key")


def test_no_other_wrapper_and_no_transaction_or_script_hides_a_command(node):
    write = ("SET", "hidden", "v")
    with logged_in(node, "ann") as ann:
        for outer in [WITH + WITH, WITH + FENCE, FENCE + WITH, ("ASTERIAS.REQUEST", "c", 1, *WITH)]:
            assert "26 digits" not in refusal(ann, *outer, *write)
        refusal(ann, *WITH, "ASTERIAS.REQUEST", "c", 1, *write)
        refusal(ann, *WITH, "FLUSHALL")
        script = "return redis.call(unpack(ARGV))"
        assert "from script" in refusal(ann, "EVAL", script, 0, *WITH, *write)
        for words in [(*WITH, "GET", "own:k"), ("ASTERIAS.CONSISTENCY",), ("ASTERIAS.EVIDENCE",)]:
            replies = pipeline(ann, ("MULTI",), words, ("EXEC",))
            assert "inside MULTI" in str(replies[1]) and replies[2].code == "EXECABORT"
    with logged_in(node, "root") as root:
        assert root.call("EXISTS", "hidden") == 0
        assert "name their keys" in refusal(root, *WITH, "FUNCTION", "FLUSH")  # it is audited


def test_a_pause_of_writes_holds_only_a_write(node):
    with logged_in(node, "root") as root, logged_in(node, "root") as writer:
        root.call("CLIENT", "PAUSE", 600_000, "WRITE")
        writer.send(encode(*WITH, "SET", "paused", "v"))
        poll(lambda: b"blocked_clients:1" in root.call("INFO", "clients"), PATIENCE, "the wait")
        assert root.call(*WITH, "GET", "paused") is None
        root.call("CLIENT", "UNPAUSE")
        assert writer.reply() == "OK"


def test_monitor_and_the_slow_log_show_the_command_and_no_password(node):
    with logged_in(node, "root") as root, logged_in(node, "root") as monitor:
        monitor.call("MONITOR")
        root.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        root.call(*WITH, "GET", "shown")
        refusal(root, *WITH, "AUTH", "ann-secret")
        refusal(root, *WITH, *FENCE, "ACL", "SETUSER", "ann", ">ann-secret")
        lines = [monitor.reply() for _ in range(3)]
        assert lines[0].endswith('"ASTERIAS.WITH" "age=1s" "GET" "shown"')
        logged = [entry[3] for entry in root.call("SLOWLOG", "GET", 10)]
        assert [b"ASTERIAS.WITH", b"age=1s", b"GET", b"shown"] in logged
        assert "ann-secret" not in str(lines) + str(logged)
        assert "keyspace" in refusal(monitor, *WITH, "GET", "shown")
