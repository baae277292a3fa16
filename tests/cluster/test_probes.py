"""The health probes and `asterias why` name missing nodes and a hung event loop."""
import concurrent.futures
import contextlib
import ctypes
import os
import pathlib

import pytest
from _cli import CHECK_FAILED, DONE, USAGE, assert_contains, asterias, await_why, told
from _http import Http
from _tap import PATIENCE, SHORT_PATIENCE, poll

OK = (200, "ok\n")
OWN = "/readyz?scope=node"


def probe(node, path, timeout=30):
    api = Http(node)
    api.link.timeout = timeout
    answer = api.ask("GET", path)
    return answer.status, answer.body.decode()


def wait_for_ok(node, path):
    poll(lambda: probe(node, path) == OK, PATIENCE, f"success of {path}")


@pytest.mark.cluster(keyspaces=["orders"], shards=2)
def test_without_a_majority_a_node_is_live_but_not_ready(cluster):
    node, second, third = cluster.nodes
    assert [probe(node, path) for path in ("/livez", "/readyz", "/health")] == 3 * [OK]
    second.kill()
    wait_for_ok(node, "/readyz")
    third.kill()
    poll(
        lambda: probe(node, "/readyz")[1].count("to node 2, node 3") == 2,
        PATIENCE,
        "both keyspaces",
    )
    status, text = probe(node, "/readyz")
    assert status == probe(node, "/health")[0] == 503 and text.endswith("\nreadyz check failed\n")
    assert_contains(
        text,
        "[+]loops ok\n[+]running ok\n[+]disk ok\n[+]copies ok\n[-]keyspaces failed: default: ",
        "2 of 3 replicas are needed, and this node is not connected to node 2, node 3; orders: ",
    )
    assert probe(node, "/livez?verbose") == (200, "[+]loops ok\nok\n")
    assert probe(node, "/readyz?exclude=keyspaces") == OK
    assert "[-]majority failed: this node reaches 1 of 3" in probe(node, OWN)[1]
    assert probe(node, OWN + "&exclude=majority") == OK
    assert probe(node, "/readyz?scope=nod")[0] == 400
    second.start()
    wait_for_ok(node, "/readyz")


def test_a_node_passes_its_own_probe_once_it_has_caught_up_whichever_keyspace_is_down(cluster):
    def position(node, name):
        groups = node.status(SHORT_PATIENCE)["groups"]
        return next(group[name] for group in groups if group["keyspace"] == "default")

    *others, late = cluster.nodes
    cluster.keyspace("create", "ledger", "--mode", "sync")
    late.kill()
    cluster.restart(*others)
    for node in others:
        wait_for_ok(node, OWN)
        poll(lambda: probe(node, "/readyz")[0] == 503, PATIENCE, "the outage of the keyspace")
        assert probe(node, OWN) == OK
    for number in range(40):
        others[0].call("SET", number, os.urandom(2**20))
    commit = position(cluster.leader(), "commit")
    late.start()
    poll(lambda: probe(late, OWN) == OK, PATIENCE, "the probe of the late node", OSError)
    assert position(late, "applied") >= commit


@contextlib.contextmanager
def thread_stopped(pid, name):
    """Stops one thread of another process with ptrace."""
    attach, detach, wait_all = 16, 17, 0x40000000
    libc = ctypes.CDLL(None, use_errno=True)
    tasks = pathlib.Path(f"/proc/{pid}/task").iterdir()
    thread = next(int(task.name) for task in tasks if (task / "comm").read_text().strip() == name)
    assert libc.ptrace(attach, thread, None, None) == 0, os.strerror(ctypes.get_errno())
    os.waitpid(thread, wait_all)
    try:
        yield
    finally:
        libc.ptrace(detach, thread, None, None)


@pytest.mark.cluster(nodes=1, shards=2)
def test_the_probes_name_a_hung_event_loop_and_do_not_wait_for_it(node):
    def any_answer(path):
        """A connection that reaches the hung shard gets no answer, so this opens many."""
        tries = [pool.submit(probe, node, path, 4) for _ in range(24)]
        ended = concurrent.futures.as_completed(tries)
        return next((one.result() for one in ended if not one.exception()), None)

    wait_for_ok(node, "/readyz")
    with concurrent.futures.ThreadPoolExecutor(48) as pool:
        with thread_stopped(node.process.pid, "ast-shard-1"):
            for page in ("livez", "readyz"):
                status, text = poll(lambda: any_answer("/" + page), SHORT_PATIENCE, page)
                assert status == 503 and text.endswith(f"\n{page} check failed\n")
                assert text.startswith("[-]loops failed: the event loop of shard 1 did not ")
    wait_for_ok(node, "/livez")
    wait_for_ok(node, "/readyz")


@pytest.mark.cluster(keyspaces=["orders"])
def test_why_says_which_node_is_missing_since_when_and_what_to_do(cluster):
    first, node, third = cluster.nodes

    await_why(node, DONE, "All is well: 3 nodes")
    third.kill()
    weak = ["orders: 2 of 3 replicas are up", "stops if one more fails", "not connected since 2"]
    weak += [f":{third.peer[1]}: connect", "next: Start the node", "exit code 5"]
    await_why(node, CHECK_FAILED, *weak)
    assert f":{third.peer[1]} is not connected" in asterias(node, "status")
    first.kill()
    lost = "orders: no leader, so nothing is served: 2 of 3 replicas are needed"
    await_why(node, CHECK_FAILED, lost)
    findings = told(node, "why", "--keyspace", "orders", code=CHECK_FAILED)["findings"]
    assert {each["keyspace"] for each in findings} == {"orders", ""}
    refusal = asterias(node, "why", "--keyspace", "none", code=USAGE)
    assert_contains(refusal, "no keyspace 'none'", "orders")
