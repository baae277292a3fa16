"""asterias flow, and /v1/flows."""
import json

import pytest
from _cli import CHECK_FAILED, FAILED, REFUSED, USAGE
from _cluster import run
from _http import Http
from _locks import surely

ORDER = """# An order.
[[step]]
name = "take"
transaction = [["INCRBY", "taken:${run.id}", "${input.count}"]]
compensation.transaction = [["DEL", "taken:${run.id}"]]

[[step]]
name = "approve"
signal = "approved"
"""


@pytest.fixture(scope="module")
def node(start_node):
    return start_node()


def flow(node, *words, code=0):
    done = run("flow", *words, "--node", "%s:%d" % node.resp, code=code)
    return done.stdout or done.stderr


def test_a_run_keeps_the_definition_that_it_began_with(node, tmp_path):
    file, given = tmp_path / "order.toml", tmp_path / "input.json"
    file.write_bytes(b"\xef\xbb\xbf" + ORDER.replace("\n", "\r\n").encode())
    given.write_bytes(b'\xef\xbb\xbf{"count": 2}\r\n')
    first = flow(node, "start", file, "--input", f"@{given}").strip()
    assert "continues" in flow(node, "wait", "order", first, "--timeout", "10ms", code=FAILED)
    file.write_text(ORDER.split("\n\n")[0])
    second = json.loads(flow(node, "run", file, "--input", '{"count": 3}', "--json"))
    assert second["state"] == "completed" and surely(node, "GET", f"taken:{second['id']}") == b"3"
    listed = json.loads(flow(node, "list", "order", "--state", "Running", "--json"))
    assert [one["id"] for one in listed["runs"]] == [first]
    assert json.loads(flow(node, "list", "--limit", 1, "--json"))["more"]
    flow(node, "cancel", "order", first)
    assert "cancelled by default" in flow(node, "wait", "order", first, code=CHECK_FAILED)
    assert "take (compensation)" in flow(node, "show", "order", first)
    assert surely(node, "EXISTS", f"taken:{first}") == 0
    assert "no compensation" in flow(node, "retry", "order", first, code=REFUSED)
    flow(node, "delete", "order", first)
    assert "no run" in flow(node, "show", "order", first, code=CHECK_FAILED)


@pytest.mark.parametrize(
    ("right", "wrong", "words"),
    [
        ("signal =", "signl =", "order.toml:9: signl is not known here"),
        ('"DEL", ', '"DELETE", ', "order.toml:5: transaction has a command that cannot run"),
        ("${input.count}", "${inpt.count}", "order.toml:4: transaction has ${inpt.count}"),
        ('"approve"', '"approve', "order.toml:8:"),
        ("[[step]]", "[[steps]]", "order.toml:2: steps is not known here"),
        ("input.count", "input.amount", "the input has no value for ${input.amount}"),
    ],
)
def test_a_mistake_is_named_with_its_line(node, tmp_path, right, wrong, words):
    (file := tmp_path / "order.toml").write_text(ORDER.replace(right, wrong))
    assert words in flow(node, "start", file, "--input", '{"count": 1}', code=USAGE)


def test_a_run_over_http(node):
    web = Http(node)
    steps = [{"name": "a", "signal": "go"}, {"name": "b", "queue": "q", "body": "${steps.a}"}]
    members = {"name": "a&b", "definition": {"step": steps}, "input": "<i>", "id": "ü=1"}
    started = web.ask("POST", "/v1/flows", json.dumps(members))
    place = started.headers["Location"]
    assert (started.status, started["id"]) == (202, "ü=1")
    assert web.ask("GET", place).ok()["input"] == "<i>"
    assert web.ask("GET", place.replace("show", "wait") + "&wait_ms=0").status == 202
    signal = {"name": "a&b", "id": "ü=1", "signal": "go", "data": "text"}
    web.ask("POST", "/v1/flows/signal", json.dumps(signal)).ok()
    assert web.ask("GET", place.replace("show", "wait")).ok()["steps"][0]["result"] == "text"
    web.ask("POST", "/v1/flows/cancel", '{"name": "a&b", "id": "ü=1"}'.encode()).refused(409)
    web.ask("POST", "/v1/flows", json.dumps(members | {"input": 1})).refused(409, "another input")
    wrong = json.dumps(members | {"definition": {"step": [{"name": "a", "sleep": 5}]}})
    web.ask("POST", "/v1/flows", wrong).refused(400, "at /step/0/sleep")
    web.ask("GET", "/v1/flows?status=stuck").refused(400, "'status' is unknown")
