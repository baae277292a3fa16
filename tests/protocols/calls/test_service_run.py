"""asterias service run."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import signal
import socket
import subprocess

import pytest
from _background import Child
from _cli import CHECK_FAILED, USAGE, asterias, finished, line_of, told
from _locks import fields, surely
from _tap import PATIENCE, SHORT_PATIENCE, poll

# It notes its process ID, and then waits for a file.
GATED = 'echo $$ >> started; until [ -e go ]; do sleep 0.02; done; echo "done"'


@contextlib.contextmanager
def running(node, name, *words, cwd=None):
    line = line_of(node, "service", "run", name, "--json", *words)
    with Child(
        line,
        stderr=subprocess.PIPE,
        cwd=cwd,
        start_new_session=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as process:
        process.first = json.loads(process.stderr.readline())
        host, port = process.first["address"].split(":")
        process.address = (host, int(port))
        assert instances(node, name) == 1
        yield process


def instances(node, name):
    return len(fields(surely(node, "SERVICE.FIND", "NAME", name))["instances"])


def direct(process, body=None, **headers):
    with contextlib.closing(http.client.HTTPConnection(*process.address, timeout=PATIENCE)) as link:
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        link.request("POST", "/", body, named)
        response = link.getresponse()
        return response.status, response.read()


def started(directory):
    path = directory / "started"
    return [*map(int, path.read_text().split())] if path.exists() else []


def has_ended(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii") as stat:
            return stat.read().rpartition(") ")[2].startswith("Z")
    except (FileNotFoundError, ProcessLookupError):
        return True


def test_the_request_reaches_the_program_as_data(node, tmp_path):
    names = ["REQUEST_METHOD", "REQUEST_PATH", "QUERY_STRING", "REMOTE_USER", "IDEMPOTENCY_KEY"]
    with running(node, "env", "--", "printenv", *names, cwd=tmp_path):
        words = ["/a;b?$(id>x)", "-X", "PUT", "--idempotency-key", "`id>x`"]
        lines = asterias(node, "call", "env", *words).splitlines()
        assert lines == ["PUT", "/a;b", "$(id>x)", "default", "`id>x`"]
        assert not os.listdir(tmp_path)
    body = os.urandom(3_000_000)  # more than the pipes hold
    with running(node, "cat", "--", "cat") as process:
        assert finished(node, "call", "cat", "--file", "-", stdin=body).stdout == body
        assert direct(process, iter([b"in ", b"chunks"])) == (200, b"in chunks")


def test_exit_codes_become_statuses(node):
    with running(node, "exit", "--", "sh", "-c", 'echo why; exit "$QUERY_STRING"'):
        for code, status in ((1, 500), (65, 422)):
            answer = told(node, "call", "exit", f"?{code}", "-d", 100_000 * "x", code=CHECK_FAILED)
            assert (answer["status"], answer["body"]) == (status, "why\n")
            assert ["exit-code", str(code)] in answer["headers"]


def test_sizes_are_bounded_and_garbage_harms_no_other_request(node):
    with running(node, "yes", "--", "yes") as process:
        with socket.create_connection(process.address) as silent:
            silent.sendall(b"POST / HTTP/1.1\r\n")
            with socket.create_connection(process.address) as link:
                link.sendall(b"\x16\x03\x01 no HTTP\r\n\r\n")
                assert link.recv(12) == b"HTTP/1.1 400"
            assert direct(process, Content_Length=str(1 << 40))[0] == 413
            assert direct(process, X_Long=70_000 * "a")[0] == 431
            status, body = direct(process)
            assert status == 500 and b"service-run-bytes-max" in body


def test_concurrency_is_bounded_and_a_late_program_is_killed_with_its_children(node, tmp_path):
    script = f"if [ $IDEMPOTENCY_KEY ]; then sleep 600 & echo $! > child; wait; fi; {GATED}"
    words = ["--concurrency", 2, "--", "sh", "-c", script]
    with running(node, "gate", *words, cwd=tmp_path) as process:
        assert direct(process, Idempotency_Key="a", Asterias_Timeout="700")[0] == 504
        poll(
            lambda: has_ended(int((tmp_path / "child").read_text())),
            SHORT_PATIENCE,
            "the end of the child",
        )
        with concurrent.futures.ThreadPoolExecutor() as pool:
            calls = [pool.submit(direct, process) for _ in range(3)]
            poll(lambda: len(started(tmp_path)) == 2, SHORT_PATIENCE, "two programs")
            assert direct(process, Asterias_Timeout="100")[0] == 503
            assert len(started(tmp_path)) == 2
            (tmp_path / "go").touch()
            assert [call.result() for call in calls] == 3 * [(200, b"done\n")]


@pytest.mark.parametrize("twice", [False, True])
def test_ctrl_c_deregisters_and_finishes_and_a_second_one_kills(node, tmp_path, twice):
    with running(node, "end", "--ttl", 600, "--", "sh", "-c", GATED, cwd=tmp_path) as process:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            call = pool.submit(direct, process)
            poll(lambda: started(tmp_path), SHORT_PATIENCE, "the program")
            os.killpg(process.pid, signal.SIGINT)  # as a terminal does
            poll(lambda: instances(node, "end") == 0, SHORT_PATIENCE, "the removal")
            os.killpg(process.pid, signal.SIGINT) if twice else (tmp_path / "go").touch()
            assert call.result()[0] == (504 if twice else 200)
        assert process.wait(SHORT_PATIENCE) == (128 + signal.SIGINT if twice else 0)
        assert has_ended(started(tmp_path)[0])


def test_a_lost_lease_is_registered_again_and_a_dead_process_leaves(node):
    with running(node, "lease", "--ttl", 0.5, "--", "true") as process:
        assert surely(node, "SERVICE.DEREGISTER", "lease", process.first["id"]) == 1
        assert json.loads(process.stderr.readline())["event"] == "registered"
    poll(lambda: instances(node, "lease") == 0, SHORT_PATIENCE, "the end of the lease")


@pytest.mark.parametrize(
    "words, named",
    [
        (["a", "--", "tr a-z A-Z"], "sh -c"),
        (["Bad Name", "--", "true"], "name"),
        (["a", "--listen", "127.0.0.1:x", "--", "true"], "--listen"),
        (["a", "--content-type", "a\r\nb: c", "--", "true"], "control character"),
    ],
)
def test_a_wrong_start_is_refused_by_name(node, words, named):
    assert named in asterias(node, "service", "run", *words, code=USAGE)
