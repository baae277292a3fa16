"""asterias mapreduce on this machine alone: its contract, its failures, and the word count."""
import collections
import json
import os
import random
import signal
import subprocess

import pytest
from _background import Child
from _cluster import ASTERIAS, ROOT, run
from _tap import LONG_PATIENCE, PATIENCE, poll

PAIRS = """awk '{ for (i = 1; i <= NF; i++) print $i "\\t1" }'"""
# It prints in the order of a hash table, as a combiner may.
SUM = """awk -F '\\t' '{ n[$1] += $2 } END { for (w in n) print w "\\t" n[w] }'"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path


def job(*arguments, **keywords):
    return run("mapreduce", *arguments, timeout=LONG_PATIENCE, code=0, **keywords).stdout


def is_running(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as stat:
            return stat.read().rpartition(") ")[2][0] not in "ZX"
    except (FileNotFoundError, ProcessLookupError):
        return False


@pytest.mark.parametrize("combiner", [[], ["--combiner", SUM]])
def test_counts_are_exact_over_splits_and_spills(folder, seed, combiner):
    chance = random.Random(seed)
    words = [f"w{chance.randrange(10 ** chance.randint(1, 5))}" for _ in range(450_000)]
    text = "\r\n".join(" ".join(words[at : at + 9]) for at in range(0, len(words), 9))
    (folder / "in").write_bytes(text.encode())
    options = ["--memory", "1MiB", "--parallel", 2, "--reducers", 3, "--output", "a/out", "--json"]
    options += ["--split-size", "300KiB"]
    summary = json.loads(
        job("--input", "in", "--mapper", PAIRS, "--reducer", SUM, *combiner, *options)
    )
    assert summary["mappers"] > 1 and summary["spills"] > 2
    assert os.listdir("a") == ["out"]
    assert sorted(os.listdir("a/out")) == ["_SUCCESS", "part-00000", "part-00001", "part-00002"]
    lines = job("--input", "a/out", "--reducers", 1).splitlines()
    assert lines == [f"{word}\t{n}" for word, n in sorted(collections.Counter(words).items())]


def test_the_example_counts_words(folder):
    (folder / "asterias").symlink_to(ASTERIAS)
    told = run(
        "-", "--reducers", 1,
        program=ROOT / "examples/word_count/count.sh",
        input="'To be, or not\nto be'",
        env=os.environ | {"PATH": f"{folder}:{os.environ['PATH']}"},
    )  # fmt: skip
    assert (told.stdout, told.stderr) == ("be\t2\nnot\t1\nor\t1\nto\t2\n", "")


def test_programs_get_their_input_file_and_can_count(folder):
    for name in ("in/a", "in/deep/b", "in/_SUCCESS", "in/.git/c"):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text("line\n" * 100_000)
    mapper = 'echo "$mapreduce_map_input_file $X"; echo reporter:counter:files,read,1 >&2'
    options = ["--env", "X=a=b", "--reducers", 0, "--output", "out", "--json"]
    summary = json.loads(job("--input", "in", "--mapper", mapper, *options))
    assert summary["counters"] == {"files,read": 2}
    assert job("--input", "out", "--reducers", 0) == "in/a a=b\nin/deep/b a=b\n"


@pytest.mark.parametrize("role", ["mapper", "combiner", "reducer"])
def test_a_failure_is_reported_and_leaves_no_output(folder, role):
    (folder / "good").write_text("a\n")
    (folder / "bad").write_text("poison\n")
    fails = "if grep poison; then seq 100 >&2; printf 'last \\033[2J' >&2; exit 7; fi"
    options = ["--output", "out", "--quiet"]
    told = run("mapreduce", "--input", "good", "bad", f"--{role}", fails, *options, code=1)
    assert f"the {role} ended with the exit code 7 on " in told.stderr
    assert role != "mapper" or "on bad\n" in told.stderr
    assert "  100\n  last \\x1b[2J\n" in told.stderr and "  50\n" not in told.stderr
    assert sorted(os.listdir()) == ["bad", "good"]


def test_a_signal_ends_all_programs_and_leaves_no_output(folder):
    (folder / "in").write_text("a\n")
    reducer = "sleep 600 & echo $! > pid.new; mv pid.new pid; wait"
    words = ["mapreduce", "--input", "in", "--reducers", "1", "--reducer", reducer]
    with Child([ASTERIAS, *words, "--output", "out"], stderr=subprocess.PIPE) as runner:
        poll((folder / "pid").exists, PATIENCE, "the reducer")
        assert not (folder / "out").exists()
        runner.send_signal(signal.SIGTERM)
        assert b"stopped by a signal" in runner.communicate(timeout=PATIENCE)[1]
    assert runner.returncode == 1
    poll(
        lambda: not is_running(int((folder / "pid").read_text())), PATIENCE, "the end of its child"
    )
    assert sorted(os.listdir()) == ["in", "pid"]


@pytest.mark.parametrize(
    "arguments, code, text",
    [
        (["--input", "missing"], 4, "files:BUCKET/PATH"),
        (["--input", "in", "--whole-files", "--split-size", "1MiB"], 2, "excludes"),
        (["--input", "hdfs://host/a"], 2, "is not a location"),
        (["--input", "in", "--output", "in"], 4, "exists already"),
        (["--input", "in", "--reducers", 0, "--reducer", "cat"], 2, "excludes"),
        (["--input", "in", "--memory", "256"], 2, "from 1MiB"),
        (["--input", "in", "--temporary", "missing"], 2, "--temporary"),
        (["--input", "in", "--mapper", "no-such-program"], 1, "exit code 127"),
        (["--input", "in", "--mapper", "kill -9 $$"], 1, "signal 9"),
        (["--input", "in", "--mapper", "head -c 70000000 /dev/zero"], 1, "line-bytes-max"),
    ],
)
def test_a_mistake_is_named(folder, arguments, code, text):
    (folder / "in").write_text("a\n")
    told = run("mapreduce", *arguments)
    assert (told.returncode, told.stdout) == (code, "")
    assert text in told.stderr
