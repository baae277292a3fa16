"""Transactions, messages, timers and signals as steps; what outlives nodes; rights."""
import json

import pytest
from _cli import asterias
from _flows import definition, ended, shown, start, states
from _http import Http
from _locks import code_of, fields, surely
from _resp import Error
from _tap import PATIENCE, poll
from _users import add_user, close, logged_in, order

COUNT = {"transaction": [["INCR", "${run.name}"]]}
UNDONE = {**COUNT, "compensation": {"transaction": [["DECR", "${run.name}"]]}}
REFUSED = {"transaction": [["ASTERIAS.EXPECT", "nothing", "something"]]}
GATE = {"signal": "go"}


@pytest.fixture(scope="module")
def node(start_node):
    return start_node(keyspaces=["stock"])


def bodies(node, queue):
    return [fields(one)["body"] for one in surely(node, "QUEUE.PEEK", queue, "COUNT", 1000)]


def test_an_unused_cluster_has_no_keyspace_for_flows(node):
    asterias(node, "why")
    assert "@flows" not in asterias(node, "keyspace", "list")
    assert json.loads(surely(node, "FLOW.LIST"))["runs"] == []
    assert "@flows" in asterias(node, "keyspace", "list")


@pytest.mark.parametrize("extra", [["EXISTS", "twin"], ["COPY", "stock:from", "twin", "REPLACE"]])
def test_a_step_over_keys_and_queues_happens_wholly_or_not_at_all(node, extra):
    name = extra[0].lower()
    surely(node, "QUEUE.CREATE", name)
    surely(node, "MSET", f"stock:{name}", 5, f"text-{name}", "x", "stock:from", 1)
    work = [["DECR", f"stock:{name}"], ["QUEUE.PUT", name, {"for": "${input.key}"}]]
    work += [extra, ["INCR", "${input.key}"]]
    start(node, name, {"transaction": work}, run="bad", given={"key": f"text-{name}"})
    start(node, name, {"transaction": work}, run="good", given={"key": f"n-{name}"})
    assert "not an integer" in ended(node, name, "bad")["error"]
    assert ended(node, name, "good")["state"] == "completed"
    assert surely(node, "MGET", f"stock:{name}", f"n-{name}") == [b"4", b"1"]
    assert [json.loads(body) for body in bodies(node, name)] == [{"for": f"n-{name}"}]


def test_a_bad_message_does_not_take_those_beside_it_along(node):
    text = definition({"queue": "${input}", "body": "${run.id}"})
    with node.resp_client() as client:
        client.call("MULTI")
        for n in range(20):
            queue = json.dumps("@nowhere/q" if n == 7 else "many")
            client.call("FLOW.START", "many", text, "ID", n, "INPUT", queue)
        client.call("EXEC")
    failed = [n for n in range(20) if ended(node, "many", n)["state"] != "completed"]
    assert failed == [7]
    assert sorted(map(int, bodies(node, "many"))) == [n for n in range(20) if n != 7]


def test_steps_on_a_hot_key_share_transactions_and_see_each_other(node):
    """Only one run can take each ticket, although many try it in the same transaction."""
    take = [["ASTERIAS.EXPECT", "ticket:${input}", "free"], ["SET", "ticket:${input}", "taken"]]
    text = definition(COUNT, {"transaction": [["INCR", "sold"], *take]})
    surely(node, "MSET", *(word for n in range(10) for word in (f"ticket:{n}", "free")))

    def start_all(text, name, count):
        starts = [["FLOW.START", name, text, "ID", n, "INPUT", n // 3] for n in range(count)]
        Http(node).ask("POST", "/v1/transaction", starts).ok()
        return [ended(node, name, n)["state"] for n in range(count)]

    before = node.metric("asterias_transaction_commands_total")
    assert set(start_all(definition(COUNT), "hot", 200)) == {"completed"}
    assert node.metric("asterias_transaction_commands_total") - before < 150
    assert start_all(text, "tickets", 30).count("completed") == 10
    assert surely(node, "MGET", "hot", "tickets", "sold") == [b"200", b"30", b"10"]


@pytest.mark.parametrize(
    "undo, given, why",
    [
        ({"call": "pay", "path": "/refund/${input.a}"}, "", "is empty or only dots"),
        ({"call": "pay", "path": "/refund/${input.a}"}, "..", "is empty or only dots"),
        ({"call": "pay", "headers": {"X-A": "${input.a}"}}, "one\ntwo", "a line end"),
        ({"transaction": [["DEL", "k:${input.a}"]]}, None, "is null"),
    ],
)
def test_an_input_that_a_compensation_cannot_use_is_refused_at_the_start(node, undo, given, why):
    text = definition({**COUNT, "compensation": undo})
    assert why in str(surely(node, "FLOW.START", "unfit", text, "INPUT", json.dumps({"a": given})))
    assert isinstance(surely(node, "FLOW.START", "fit", text, "INPUT", '{"a": "..."}'), bytes)


def test_a_start_commits_with_the_keys_of_its_transaction(node):
    surely(node, "SET", "text", "x")
    words = ["FLOW.START", "outbox", definition(COUNT), "ID", "r"]
    assert Http(node).ask("POST", "/v1/transaction", [words, ["INCR", "text"]]).status == 400
    assert code_of(surely(node, "FLOW.SHOW", "outbox", "r")) == "NOTFOUND"
    Http(node).ask("POST", "/v1/transaction", [words, ["QUEUE.PUT", "o", 1], ["GET", "text"]]).ok()
    assert ended(node, "outbox")["state"] == "completed"


def test_signals_are_kept_or_come_too_late(node):
    note = {"transaction": [["SET", "noted", "${steps.s1.by}"]]}
    start(node, "early", GATE, {"signal": "ok"}, note)
    for expected in (1, 0):
        assert surely(node, "FLOW.SIGNAL", "early", "r", "ok", "DATA", '{"by": "ann"}') == expected
    assert "it waits for: go, ok" in str(surely(node, "FLOW.SIGNAL", "early", "r", "Go"))
    assert states(shown(node, "early")) == ["waiting", "pending", "pending"]
    assert code_of(surely(node, "FLOW.DELETE", "early", "r")) == "CONFLICT"
    with node.resp_client() as waiter:
        waiter.send(b"FLOW.WAIT early r 0\r\n")
        poll(lambda: node.metric("asterias_resp_blocked_clients"), PATIENCE, "it waits")
        surely(node, "FLOW.SIGNAL", "early", "r", "go")
        assert json.loads(waiter.reply())["state"] == "completed"
    assert surely(node, "GET", "noted") == b"ann"

    start(node, "late", UNDONE, {"sleep": "1ms"}, {**GATE, "timeout": "20ms"})
    assert states(ended(node, "late")) == ["done/done", "done", "failed"]
    assert code_of(surely(node, "FLOW.SIGNAL", "late", "r", "go")) == "CONFLICT"
    assert surely(node, "GET", "late") == b"0"


def test_a_stuck_compensation_is_reported_until_an_operator_acts(node):
    guarded = {**COUNT, "compensation": {"transaction": [["ASTERIAS.EXPECT", "mended", "yes"]]}}
    for run in ("one", "two"):
        start(node, "stuck", UNDONE, guarded, REFUSED, run=run)
        assert states(ended(node, "stuck", run)) == ["done", "done/stuck", "failed"]
    poll(lambda: node.metric("asterias_flow_stuck_runs") == 2, PATIENCE, "the metric")
    assert b"wait for an operator: stuck two, stuck one" in Http(node).ask("GET", "/v1/why").body
    assert surely(node, "FLOW.SKIP", "stuck", "one", "STEP", "s1") == 1
    assert states(ended(node, "stuck", "one")) == ["done/done", "done/skipped", "failed"]
    surely(node, "SET", "mended", "yes")
    assert surely(node, "FLOW.RETRY", "stuck", "two") == 1
    assert ended(node, "stuck", "two")["state"] == "compensated"
    assert b"operator" not in Http(node).ask("GET", "/v1/why").body


def test_runs_outlive_all_nodes_a_flush_and_a_restore(cluster, start_cluster, tmp_path):
    node = cluster.nodes[0]
    steps = [COUNT, {"queue": "q", "body": "${run.id}"}, GATE, {"sleep": "50ms"}, COUNT]
    for n in range(50):
        start(node, "n", *steps, run=str(n))
    cluster.restart(*cluster.nodes)
    for n in range(50):
        poll(lambda n=n: states(shown(node, "n", n))[2] == "waiting", PATIENCE, "its first steps")
    for n in range(1, 50):
        surely(node, "FLOW.SIGNAL", "n", n, "go")
    assert {ended(node, "n", n)["state"] for n in range(1, 50)} == {"completed"}
    assert surely(node, "GET", "n") == b"99"
    assert sorted(map(int, bodies(node, "q"))) == list(range(50))

    # It is ready in the backup, since its service is away. Only the timer of the store finds it.
    start(node, "ready", {"call": "away", "patience": "1500ms"})
    asterias(node, "backup", tmp_path / "backups")
    surely(node, "FLUSHALL")
    assert shown(node, "n", 0)["state"] == "running"
    other = start_cluster(nodes=1).nodes[0]
    asterias(other, "restore", tmp_path / "backups")
    assert ended(other, "ready")["state"] == "compensated"
    surely(other, "FLOW.SIGNAL", "n", 0, "go")
    assert ended(other, "n", 0)["state"] == "completed" and surely(other, "GET", "n") == b"100"


@pytest.mark.cluster(nodes=1)
def test_at_the_quota_starts_are_refused_and_runs_go_on_and_are_removed(cluster):
    node, text = cluster.nodes[0], definition(GATE, COUNT, keep="1s")
    assert surely(node, "FLOW.START", "f", text, "ID", "r") == b"r"
    cluster.keyspace("set", "@flows", "--bytes-max", "20KiB")
    filler = ["FLOW.START", "g", text, "INPUT", json.dumps(4000 * "x")]
    poll(lambda: code_of(surely(node, *filler)) == "OOM", PATIENCE, "the quota")
    assert surely(node, "FLOW.SIGNAL", "f", "r", "go") == 1
    poll(
        lambda: code_of(surely(node, "FLOW.SHOW", "f", "r")) == "NOTFOUND", PATIENCE, "its removal"
    )
    assert surely(node, "GET", "f") == b"1"


@pytest.mark.cluster(nodes=1)
def test_steps_have_the_present_rights_of_the_user_who_started_the_run(cluster):
    node = cluster.nodes[0]
    close(cluster)
    add_user(node, "ann", "--role", "writer", "--keys", "ann*")
    text = definition(GATE, {"transaction": [["SET", "${input}", 1]], "attempts": 1})
    keys = {"own": "ann:1", "foreign": "bob:1", "revoked": "ann:2", "heir": "ann:3"}
    with logged_in(node, "root") as root, logged_in(node, "ann") as ann:

        def finish(run):
            root.call("FLOW.SIGNAL", "ann", run, "go")
            return json.loads(root.call("FLOW.WAIT", "ann", run, 0))["error"]

        for run, key in keys.items():
            ann.call("FLOW.START", "ann", text, "ID", run, "INPUT", json.dumps(key))
        root.call("FLOW.START", "bob", text, "ID", "r", "INPUT", '"k"')
        for words in ["SHOW bob r", "SIGNAL bob r go", "LIST", "LIST NAME bob", "SKIP ann own"]:
            with pytest.raises(Error, match="NOPERM"):
                ann.call(*f"FLOW.{words}".split())
        assert len(json.loads(ann.call("FLOW.LIST", "NAME", "ann"))["runs"]) == 4
        assert finish("own") is None and "NOPERM" in finish("foreign")
        root.call("ACL", "SETUSER", "ann", "resetroles", "role=writer~ann")
        assert "NOPERM" in finish("revoked")
        order(node, "user", "remove", "ann")
        add_user(node, "ann", "--role", "admin")
        assert "was removed" in finish("heir")
        assert root.call("MGET", *keys.values()) == [b"1", None, None, None]
