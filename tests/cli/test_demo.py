"""`asterias demo` counts words exactly while its nodes are killed, reports what it has checked,
and leaves nothing behind."""
import csv
import json
import os
import random
import re
import signal

import pytest
from _cli import CHECK_FAILED, DONE, FAILED, USAGE, Background, assert_contains, assert_ended
from _cluster import run
from _resp import Resp
from _tap import LONG_PATIENCE, PATIENCE, SHORT_PATIENCE, poll
from _terminal import Terminal

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("workdir")]

WORDS = 100_000


@pytest.fixture
def text(workdir):
    """A file with a few frequent words and many rare ones, with capitals, marks and umlauts."""
    draw = random.Random(20)
    syllables = [first + second for first in "bdgklmnrst" for second in "aeiouäö"]
    vocabulary = ["".join(draw.choices(syllables, k=draw.randint(1, 4))) for _ in range(3000)]
    with open(workdir / "text", "w") as file:
        for i in range(WORDS):
            word = vocabulary[int(draw.random() ** 3 * len(vocabulary))]
            file.write(word.upper() if word.isascii() and i % 7 == 0 else word)
            file.write(draw.choice((" ", ", ", ".\n")))
    return workdir / "text"


def of_kind(events, *kinds):
    return [event for event in events if event["event"] in kinds]


def exact_run(items, *words):
    """Returns the events of a demo that has counted whole passes of so many items exactly."""
    done = run("demo", *words, "--json", timeout=LONG_PATIENCE)
    assert_ended(done, DONE)
    events = [json.loads(line) for line in done.stdout.splitlines()]
    result = of_kind(events, "result")[-1]
    assert (result["exact"], result["stopped"], result["wrong"]) == (True, False, 0)
    assert result["words"] == items * result["passes"] >= WORDS
    return events


def count_with_kill(text, chaos):
    """Returns the longest gap in service, in milliseconds."""
    events = exact_run(WORDS, text, "--chaos", chaos)
    (killed,) = of_kind(events, "killed")
    assert (killed["chaos"], len(killed["nodes"])) == (chaos, 3 if chaos == "all-nodes" else 1)
    assert of_kind(events, "started")[0]["nodes"] == killed["nodes"]
    return events[-1]["gap_ms"]


@pytest.mark.parametrize("chaos", ["leader", "all-nodes"])
def test_the_count_is_exact_after_a_kill(text, chaos):
    count_with_kill(text, chaos)


@pytest.mark.soak("demo")
def test_40_counts_are_exact(text):
    """`asterias demo` counts 100,000 words exactly, 20 times with its leader, 20 with all killed"""
    kinds = ("leader", "all-nodes")
    gaps = {chaos: max(count_with_kill(text, chaos) for _ in range(20)) for chaos in kinds}
    longest = ", ".join(f"--chaos {chaos}: {gap:.0f} ms" for chaos, gap in gaps.items())
    print(f"figure: 40 of 40 counts exact; longest gap, {longest}")


def test_chaos_all_follows_the_plan_of_its_seed_and_a_csv_column_is_counted_exactly():
    draw, towns = random.Random(3), ("Bonn", 'Köln, am "Rhein"', "Lyon\nSud", "Kiel")
    rows = [["id", "place, or town"], *([i, draw.choice(towns)] for i in range(5000))]
    with open("orders.csv", "w", newline="") as file:
        csv.writer(file).writerows(rows)
    events = exact_run(5000, "--text=orders.csv", "--column", rows[0][1], "--chaos=all", "--seed=5")
    plan = of_kind(events, "plan")[0]
    assert events[0]["different"] == 4 and plan["seed"] == 5
    assert sorted(plan["kinds"]) == ["all-nodes", "follower", "leader", "stop"]
    assert [event["chaos"] for event in of_kind(events, "killed", "stopped")] == plan["kinds"]
    assert len(of_kind(events, "recovered")) == 4


class Demo(Background):
    """A running demo. `ready` is the event that describes its cluster."""

    def __init__(self, chaos, *words):
        super().__init__("demo", "--json", "--chaos", chaos, *words)
        self.ready = self.until("ready")

    def until(self, kind):
        return next(event for event in map(json.loads, self.stdout) if event["event"] == kind)

    def assert_ends(self, code, keeps_data=None):
        assert self.wait(PATIENCE) == code
        processes = [f"/proc/{node['pid']}" for node in self.ready["nodes"]]
        poll(
            lambda: not any(map(os.path.exists, processes)), SHORT_PATIENCE, "the end of its nodes"
        )
        assert keeps_data in (None, os.path.exists(self.ready["data"]))


def test_one_foreign_increment_makes_the_verdict_wrong():
    with Demo("leader") as demo:
        with Resp(demo.ready["nodes"][2]["redis"].split(":")) as client:
            client.call("INCR", "demo:ta")
        result = demo.until("result")
        assert (result["exact"], result["verdict"], result["wrong"]) == (False, "WRONG", 3)
        kept = demo.until("data")["directory"]
        demo.assert_ends(CHECK_FAILED)
        assert os.path.isdir(kept)


def test_a_node_that_dies_unplanned_stops_the_demo_and_is_named():
    with Demo("none") as demo:
        os.kill(demo.ready["nodes"][1]["pid"], signal.SIGKILL)
        result = demo.until("result")
        assert (result["exact"], result["stopped"]) == (False, True)
        assert "node 2 ended by signal 9" in result["verdict"]
        demo.assert_ends(FAILED)


def test_a_refusal_that_a_retry_cannot_change_stops_the_demo(workdir):
    (workdir / "long").write_text("word " * 100 + "x" * 70_000 + " more" * 100)
    done = run("demo", "long", "--nodes", 1, "--chaos", "none", "--data", workdir / "data")
    assert done.returncode == FAILED and "WRONG" not in done.stdout and "x" * 40 not in done.stdout
    shortened = f"'{'x' * 32}...' (70000 bytes)"
    assert_contains(done.stdout, "stopped: ", "key-bytes-max (65536 bytes)", shortened)


@pytest.mark.parametrize("chaos, event", [("stop", "stopped"), ("all-nodes", "killed")])
def test_ctrl_c_during_a_fault_leaves_no_process_or_directory(chaos, event):
    with Demo(chaos) as demo:
        demo.until(event)
        demo.send_signal(signal.SIGINT)
        assert demo.until("result")["verdict"] == "stopped: interrupted"
        demo.assert_ends(FAILED, keeps_data=False)


def test_a_demo_ends_when_its_output_is_closed():
    with Demo("leader") as demo:
        demo.stdout.close()
        demo.assert_ends(FAILED, keeps_data=False)


def test_a_killed_demo_takes_its_nodes_with_it_even_a_stopped_one():
    with Demo("stop") as demo:
        demo.until("stopped")
        demo.kill()
        demo.assert_ends(-signal.SIGKILL)


def test_loop_continues_with_a_new_cluster_and_ends_with_0_after_an_exact_round():
    with Demo("none", "--loop") as demo:
        assert demo.until("result")["exact"]
        first, demo.ready = demo.ready, demo.until("ready")
        assert first["data"] != demo.ready["data"] and not os.path.exists(first["data"])
        demo.terminate()
        assert json.loads(demo.stdout.readlines()[-1]) == {"event": "end", "exact_rounds": 1}
        demo.assert_ends(DONE, keeps_data=False)


def test_without_a_terminal_plain_lines_state_the_promise_the_fault_and_the_check():
    done = run("demo", "--chaos", "follower", timeout=LONG_PATIENCE)
    assert done.returncode == DONE and "\x1b" not in done.stdout, done
    assert_contains(
        done.stdout,
        *("promised   An acknowledged increment", "text       generated: 5,000 words"),
        *("kill -9    node ", ", a follower", "recovered  all nodes serve"),
        *("each of 3 nodes", "all equal", "'ta'", "verdict    exact: nothing lost, nothing twice"),
    )


def on_terminal(monkeypatch, chaos, no_color):
    for name, value in {"TERM": "xterm", "LC_ALL": "C.UTF-8", "NO_COLOR": no_color}.items():
        monkeypatch.setenv(name, value)
    code, output = Terminal("demo", "--chaos", chaos).finish()
    assert code == DONE, output[-600:]
    return output


def test_on_a_terminal_a_picture_is_redrawn_within_the_screen_and_then_removed(monkeypatch):
    output = on_terminal(monkeypatch, "leader", no_color="")
    assert re.search("\x1b\\[\\d+A\r", output) and "\x1b" not in output.rpartition("\x1b[J")[2]
    assert_contains(output, "★", "✗", "leads", "killed    with kill -9", "verdict    exact")
    row = 0
    for up, down in re.findall("\x1b\\[(\\d+)A|(\n)", output):
        row += 1 if down else -int(up)
        assert row < 24
    assert max(map(len, re.sub("\x1b\\[\\d*[A-Za-z]|\r", "", output).split("\n"))) <= 80


def test_with_no_color_a_terminal_gets_plain_lines(monkeypatch):
    assert "\x1b" not in on_terminal(monkeypatch, "none", no_color="1")


@pytest.mark.parametrize(
    "line, content, cause",
    [
        ("empty", b"", "is empty"),
        ("marks", b" ,.;\n", "contains no words"),
        ("bytes", b"ab\0cd", "is not text: it has a zero byte at 2"),
        ("x.csv", b"city,land\nBonn,de\n", "Choose the column to count with --column"),
        ("y.csv --column x", b"city,land\nBonn,de\n", "The columns are city, land"),
        ("z.csv --column 1", b'city\n"Bonn\n', "begins at line 2 that is never closed"),
    ],
)
def test_a_file_that_cannot_be_counted_is_named_with_the_cause(workdir, line, content, cause):
    name, *options = line.split()
    (workdir / name).write_bytes(content)
    done = run("demo", workdir / name, *options, "--json")
    assert_ended(done, USAGE, workdir / name, cause)
    assert json.loads(done.stdout)["exit_code"] == USAGE
