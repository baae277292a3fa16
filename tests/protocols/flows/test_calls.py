"""Calls as steps, and queued calls."""
import json

import pytest
from _cluster import kill_together, run
from _flows import Service, ended, shown, start, states
from _http import Http
from _locks import code_of, surely
from _tap import PATIENCE, poll

EVERY_BYTE = bytes(range(256))


@pytest.fixture(scope="module")
def node(start_node):
    return start_node()


@pytest.fixture
def service():
    with Service() as one:
        yield one


def call(name, path, undo=None, **more):
    step = {"call": name, "path": path, "backoff": "1ms", **more}
    return {**step, "compensation": call(name, undo)} if undo else step


def test_values_arrive_as_data_and_results_go_on(node, service):
    service.register(node, "echo")
    text = 'a/b?c=d&e="f" ${run.id} Ключ'
    first = call("echo", "/o/${input.text}?n=${input.n}", body={"got": "${input}"}, method="put")
    second = call("echo", "/next", body="${steps.s0.got.text}", headers={"X-N": "n=${input.n}"})
    start(node, "values", first, second, given={"text": text, "n": 7})
    assert ended(node, "values")["steps"][1]["result"] == text
    one, two = service.seen
    assert one.target.startswith("/o/a%2Fb%3Fc%3Dd%26e%3D%22f%22%20")
    assert one.target.endswith("?n=7")
    assert (one.method, one.headers["Content-Type"]) == ("PUT", "application/json")
    assert json.loads(one.body) == {"got": {"text": text, "n": 7}}
    assert (two.body.decode(), two.headers["X-N"]) == (text, "n=7")


@pytest.mark.parametrize(
    ("statuses", "calls", "state"),
    [([402], 1, "failed"), ([429], 3, "failed"), ([500], 3, "failed/done")]
    + [([503, 403], 2, "failed/done"), ([409], 1, "failed"), ([502, 409], 3, "failed/done")],
)
def test_a_call_is_repeated_with_its_key_and_compensated_if_it_may_have_run(
    node, service, statuses, calls, state
):
    name = "s" + "-".join(map(str, statuses))
    service.register(node, name)
    service.statuses["/ship"] = list(statuses)
    start(node, name, call(name, "/pay", "/refund"), call(name, "/ship", "/recall", attempts=3))
    assert states(ended(node, name)) == ["done/done", state]
    assert service.paths() == ["/pay", *calls * ["/ship"], *["/recall"] * ("/" in state), "/refund"]
    assert len(set(service.keys("/ship"))) == 1
    keys = {one.headers["Idempotency-Key"] for one in service.seen}
    assert len(keys) == len(set(service.paths()))


def test_a_service_that_hangs_holds_up_no_other_flow(node, service):
    service.register(node, "hangs")
    service.register(node, "works")
    service.held.add("/slow")
    for n in range(300):
        start(node, "hangs", call("hangs", "/slow", timeout="1h"), run=str(n))
    start(node, "works", call("works", "/quick"))
    assert ended(node, "works")["state"] == "completed"
    assert states(shown(node, "hangs", 299)) == ["ready"]
    service.release.set()
    assert {ended(node, "hangs", n)["state"] for n in range(300)} == {"completed"}


def test_a_call_that_was_under_way_when_all_nodes_died_is_sent_again(cluster, service):
    node = cluster.nodes[0]
    service.register(node, "pay")
    service.held.add("/pay")
    start(node, "f", call("pay", "/pay", "/refund", timeout="1h"))
    poll(service.paths, PATIENCE, "the call")
    kill_together(cluster.nodes)
    service.release.set()
    cluster.revive(*cluster.nodes)
    assert states(ended(node, "f")) == ["done"]
    assert len(service.keys("/pay")) >= 2 and len(set(service.keys("/pay"))) == 1


def test_a_queued_call_waits_for_its_service(node, service):
    words = ["FLOW.CALL", "later", "put", "/a?b=c", "BODY", EVERY_BYTE, "HEADER", "X-A", "secret"]
    assert surely(node, *words, "ID", "r") == surely(node, *words[:6], "ID", "r") == b"r"
    assert code_of(surely(node, *words[:4], "ID", "r")) == "EXISTS"
    poll(lambda: shown(node, "later")["steps"][0]["error"], PATIENCE, "it says why it waits")
    assert surely(node, "FLOW.RESULT", "later", "r") is None
    assert "secret" not in json.dumps(shown(node, "later"))
    service.statuses["/a?b=c"] = [404]
    service.register(node, "later")
    status, _, body = surely(node, "FLOW.RESULT", "later", "r", "WAIT", 0)
    assert (status, body) == (404, EVERY_BYTE)
    assert [(one.method, one.headers["X-A"]) for one in service.seen] == [("PUT", "secret")]

    surely(node, "FLOW.CALL", "never", "GET", "/", "PATIENCE", 1, "ID", "r")
    refusal = surely(node, "FLOW.RESULT", "never", "r", "WAIT", 0)
    assert "NORESULT the call has not run" in str(refusal)
    assert "flow-data-bytes-max" in str(surely(node, *words[:5], 2**20 * "x"))
    assert "one line" in str(surely(node, *words[:-1], "a\r\nX-B: b"))


def test_a_queued_call_over_http(node, service):
    web = Http(node)
    headers = {"prefer": "respond-async", "idempotency_key": "k/1", "content_type": "text/html"}
    first, again = [web.ask("POST", "/v1/call/web/a?b", EVERY_BYTE, **headers) for _ in range(2)]
    place = first.headers["Location"]
    assert (first.status, again.status, again.headers["Location"]) == (202, 202, place)
    assert web.ask("GET", place).status == 202
    service.statuses["/a?b"] = [201]
    service.register(node, "web")
    result = web.ask("GET", place + "&wait_ms=25000")
    assert (result.status, result.body) == (201, EVERY_BYTE)
    assert result.headers["Content-Type"] == "text/html"
    assert "sandbox" in result.headers["Content-Security-Policy"]
    assert service.keys("/a?b") == ["k/1"] and "Prefer" not in service.seen[0].headers


def test_a_queued_call_on_the_command_line(node, service):
    door = ["--node", "%s:%d" % node.http]
    queued = run("call", "tool", "/x", "--data", "hello", "--queued", *door, code=0)
    fetch = ["call", "tool", "--result", queued.stdout.strip(), *door]
    assert "has not ended" in run(*fetch, "--timeout", "10ms").stderr
    service.register(node, "tool")
    done = run(*fetch)
    assert (done.returncode, done.stdout) == (0, "hello"), done.stderr
    lost = run("call", "tool", "--result", "unknown", *door)
    assert lost.returncode == 4 and "no run" in lost.stderr
    service.statuses["/y"] = [404]
    run("call", "tool", "/y", "--queued", "--idempotency-key", "k&1", *door)
    missed = run("call", "tool", "--result", "k&1", "--json", *door)
    assert (missed.returncode, json.loads(missed.stdout)["status"]) == (4, 404)
