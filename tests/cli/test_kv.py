"""`asterias kv` and `bench` handle any bytes, TLS, passwords, and the loss of a node."""
import json
import os
import signal
import subprocess

import pytest
from _cli import CHECK_FAILED, DONE, FAILED, REFUSED, UNREACHABLE, USAGE
from _cli import Background, assert_ended, asterias, finished, line_of, printed, told
from _cluster import run
from _resp import send
from _tap import PATIENCE, SHORT_PATIENCE, poll
from _terminal import Terminal

pytestmark = [pytest.mark.together, pytest.mark.long]


@pytest.fixture
def node(shared_cluster):
    """The first node of a cluster without keys."""
    assert send(shared_cluster.nodes[0].resp, [("FLUSHALL",)]) == ["OK"]
    return shared_cluster.nodes[0]


@pytest.fixture
def everywhere(shared_cluster):
    return "--node", shared_cluster.endpoints()


def keys(node, *words):
    return told(node, "kv", "scan", *words)["keys"]


def settle(*words):
    """Repeats a write, which may be refused during an election."""
    poll(lambda: run("kv", *words).returncode == DONE, PATIENCE, f"kv {words}")


def test_put_get_and_del_answer_as_text_and_json_and_an_absent_key_ends_with_4(node):
    for line, code, output in (
        ("put fruit apples", DONE, "OK\n"),
        ("get fruit", DONE, "apples\n"),
        ("get fruit --raw", DONE, "apples"),
        ("get fruit --json", DONE, {"key": "fruit", "found": True, "value": "apples"}),
        ("get none", CHECK_FAILED, ""),
        ("get none --json", CHECK_FAILED, {"key": "none", "found": False}),
        ("put fruit pears --if-absent", CHECK_FAILED, None),
        ("put none pears --if-present", CHECK_FAILED, None),
        ("put fruit pears --if-present", DONE, "OK\n"),
        ("del fruit", DONE, "1\n"),
        ("del fruit --json", DONE, {"key": "fruit", "deleted": 0}),
    ):
        done = finished(node, "kv", *line.split())
        found = json.loads(done.stdout) if "--json" in line else done.stdout.decode()
        assert done.returncode == code and output in (found, None), done
    assert told(node, "kv", "put", "k", "v", "--if-present", code=CHECK_FAILED)["done"] is False


def test_any_bytes_can_be_a_key_or_a_value(node, workdir):
    for text in ("[a,b]", "", "two\nlines", 'quote" and \\', "\x1b[31mred", "ü"):
        assert asterias(node, "kv", "put", "odd", text) == "OK\n"
        assert told(node, "kv", "get", "odd")["value"] == text
    asterias(node, "kv", "put", "odd", "--", "-5")
    assert asterias(node, "kv", "get", "odd") == "-5\n"
    for key in ("[a,b]", "odd\n", "\x1b[31m"):
        asterias(node, "kv", "put", key, "v")
        assert keys(node, key) == [{"key": key}] and "\x1b" not in asterias(node, "kv", "scan", key)
        assert asterias(node, "kv", "del", key) == "1\n"
    (workdir / "raw").write_bytes(bytes(range(256)))
    asterias(node, "kv", "put", "odd", "--file", "raw")
    assert printed(node, "kv", "get", "odd", "--raw") == bytes(range(256))
    found = told(node, "kv", "get", "odd")
    assert "value" not in found and found["value_base64"].startswith("AAECAwQF")
    asterias(node, "kv", "put", "odd", "--file", "-", stdin=b"x" * (5 << 20))
    assert printed(node, "kv", "get", "odd") == b"x" * (5 << 20) + b"\n"


def test_a_terminal_and_a_log_get_escapes_for_control_codes_and_a_pipe_gets_the_bytes(
    node, everywhere, workdir
):
    def on_terminal(*words):
        return Terminal(*words, raw=True).finish()[1]

    codes, escapes = "\x1b[2J\r\x7f\x9b", r"\x1b[2J\x0d\x7f\xc2\x9b"
    text = "a\tb\n" + "€" * 5000
    value = (codes + text).encode() + b"\x00\x9b\xe2\x82"
    send(node.resp, [("MSET", "codes", value, "json", codes)])
    shown = on_terminal("kv", "get", "codes", "--raw", *everywhere)
    assert shown == escapes + text + r"\x00\x9b\xe2\x82"
    assert printed(node, "kv", "get", "codes", "--raw") == value
    assert json.loads(on_terminal("kv", "get", "json", "--json", *everywhere))["value"] == codes
    for words in (
        ["kv", "put", "k", "--file", workdir / codes, *everywhere],
        ["check-config", workdir / codes],
        ["help", codes],
        ["status", "--" + codes, *everywhere],
        ["sim", "--" + codes],
    ):
        for error in (on_terminal(*words), run(*words).stderr):
            assert escapes in error and not set(error) & set("\x1b\x7f\x9b"), words


def test_a_key_with_a_ttl_expires(node):
    asterias(node, "kv", "put", "short", "v", "--ttl", "0.05")
    poll(
        lambda: finished(node, "kv", "get", "short").returncode == CHECK_FAILED,
        SHORT_PATIENCE,
        "the expiry",
    )


def test_scan_lists_all_pages_of_a_prefix_which_is_no_pattern(node):
    send(node.resp, [("SET", "manyx", "no"), *(("SET", f"many*{i:04}", i) for i in range(2500))])
    found = keys(node, "many*", "--values")
    assert len(found) == 2500 and found[1234] == {"key": "many*1234", "value": "1234"}
    assert len(keys(node, "many*", "--limit", 7)) == 7
    assert len(asterias(node, "kv", "scan", "many").splitlines()) == 2501
    assert told(node, "kv", "scan", "nothing") == {"keys": []}


def test_watch_reports_keys_and_changes_and_survives_its_node(shared_cluster, node, everywhere):
    def next_event():
        return tuple(map(watch.next_json().get, ("event", "key", "value")))

    settle("put", "seen:1", "one", *everywhere)
    options = ["--prefix", "--json", "--interval", 20, "--count", 4]
    with Background("kv", "watch", "seen:", *options, *everywhere) as watch:
        head = watch.next_json()
        assert (head["by"], head["interval_ms"], head["prefix"]) == ("feed", 20, True)
        assert next_event() == ("is", "seen:1", "one")
        for value in ("two", "2"):
            asterias(node, "kv", "put", "seen:2", value)
            assert next_event() == ("put", "seen:2", value)
        node.kill()
        for key in ("seen:1", "seen:2"):
            settle("del", key, *everywhere)
            assert next_event() == ("del", key, None)
        assert watch.wait(SHORT_PATIENCE) == DONE
    settle("put", "seen:3", "v", *everywhere)
    shared_cluster.revive(node)
    text = asterias(node, "kv", "watch", "seen:3", "--seconds", 0.1, "--interval", 50)
    assert text == "is seen:3\tv\n"


def test_a_refusal_of_the_node_ends_with_5(node):
    done = finished(node, "kv", "put", "k" * 70_000, "v", "--json")
    found = json.loads(done.stdout)
    assert done.returncode == found["exit_code"] == REFUSED
    assert "key-bytes-max" in found["error"] and b"key-bytes-max" in done.stderr


def test_unreadable_input_and_unwritable_output_are_reported(node, everywhere):
    asterias(node, "kv", "put", "kept", "v" * 100_000)
    directory = os.open("/", os.O_RDONLY)
    done = run("kv", "put", "kept", "--file", "-", *everywhere, stdin=directory)
    os.close(directory)
    assert_ended(done, USAGE, "standard input cannot be read: Is a directory")
    get = line_of(node, "kv", "get", "kept")
    with open("/dev/full", "wb") as full:
        for line in (get, [get[0], "help"], [get[0], "config"]):
            done = subprocess.run(
                line, stdout=full, stderr=subprocess.PIPE, text=True, timeout=SHORT_PATIENCE
            )
            assert_ended(done, FAILED, "could not be written")


@pytest.mark.parametrize("mode", ["set", "get", "mixed"])
def test_bench_reports_percentiles_and_removes_its_keys(node, everywhere, mode):
    options = "--seconds 0.5 --connections 6 --pipeline 4 --value-bytes 100 --keys 200 --json"
    done = run("bench", mode, *options.split(), *everywhere)
    found = json.loads(done.stdout)
    has_failures = found["failed"] + found["reconnects"] > 0  # possible on an overloaded machine
    assert done.returncode == (CHECK_FAILED if has_failures else DONE)
    assert found["mode"] == mode and found["operations"] > 0
    percentiles = [found[f"{name}_us"] for name in ("p50", "p90", "p99", "p999", "max")]
    assert percentiles == sorted(percentiles) and keys(node, "bench:") == []


def test_bench_can_keep_its_keys(node):
    text = asterias(node, "bench", "set", "--seconds", 0.3, "--keys", 5, "--keep")
    assert "longest gap without a success" in text
    kept = [(each["key"][-3:], len(each["value"])) for each in keys(node, "bench:", "--values")]
    assert kept == [(f"{i:03}", 256) for i in range(5)]


@pytest.fixture
def bench(node, everywhere):
    """A benchmark that has written more than one page of keys, and continues."""
    with Background(*"bench set --seconds 600 --warmup 0 --json".split(), *everywhere) as process:
        poll(lambda: len(keys(node, "bench:", "--limit", 2001)) > 2000, PATIENCE, "its writes")
        yield process


def test_ctrl_c_ends_bench_with_its_figures_and_without_its_keys(node, bench):
    bench.send_signal(signal.SIGINT)
    assert json.loads(bench.communicate(timeout=PATIENCE)[0])["seconds"] < 600
    assert keys(node, "bench:") == []


def test_bench_continues_without_a_killed_node_and_ends_with_4(shared_cluster, everywhere, bench):
    shared_cluster.nodes[1].kill()
    settle("put", "k", "v", *everywhere)
    bench.send_signal(signal.SIGINT)
    found = json.loads(bench.communicate(timeout=PATIENCE)[0])
    shared_cluster.revive(shared_cluster.nodes[1])
    assert bench.returncode == CHECK_FAILED
    assert found["reconnects"] > 0 and found["operations"] > 0 and found["first_failure"]


def test_commands_log_in_over_tls_or_say_why_they_cannot(locked, workdir):
    def call(*words, code=DONE):
        return asterias(locked.node, *words, code=code, start_new_session=True)

    (workdir / "secret").write_text(locked.password + "\n")
    ann, bob = (["--user", name, "--password-file", "secret"] for name in ("ann", "bob"))
    authority, name, own = locked.tls[:2], locked.tls[2:4], locked.tls[4:]
    assert call("kv", "put", "k", "v", *ann, *locked.tls) == "OK\n"
    assert call("kv", "get", "k", *ann, *own, "--tls-no-verify") == "v\n"
    assert locked.ask("kv", "get", "k", port=locked.node.resp).stdout == "v\n"  # $ASTERIAS_PASSWORD
    for verb in ("export", "import"):
        assert "1 key" in call(verb, "all.rdb", *ann, *locked.tls)
    for options, code, cause in (
        (ann, UNREACHABLE, "--tls"),
        ([*ann, *own, "--tls"], UNREACHABLE, "authority with --tls-ca"),
        ([*ann, *own, *authority], UNREACHABLE, "of the node was refused"),  # it has no address
        ([*ann, *own, *authority, "--tls-name", "other"], UNREACHABLE, "was refused"),
        ([*ann, *authority, *name], UNREACHABLE, "certificate"),
        (locked.tls, REFUSED, "ASTERIAS_PASSWORD"),
        ([*bob, *locked.tls], REFUSED, "WRONGPASS"),
    ):
        assert cause in call("kv", "get", "k", *options, code=code)
    load = "bench mixed --connections 1 --seconds 2 --keys 100 --json".split()
    assert json.loads(call(*load, *ann, *locked.tls))["operations"] > 0
    call(*load, *bob, *locked.tls, code=REFUSED)


def test_a_terminal_is_asked_for_the_password_and_does_not_show_it(locked):
    terminal = Terminal(*line_of(locked.node, "kv", "get", "k", "--user", "ann", *locked.tls)[1:])
    terminal.until("Password of ann: ")
    terminal.type(locked.password + "\n")
    code, output = terminal.finish()
    assert code == DONE and output.split()[-1] == "v" and locked.password not in output
