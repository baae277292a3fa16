"""The build shows its progress, fits its jobs to the memory, and reports a failure."""
import subprocess
import sys

import pytest
from _cluster import ROOT
from run_build import free_memory, jobs_for, progress_line

GIB = 1 << 30


def machine(root, available, limits):
    files = {
        "proc/meminfo": f"MemTotal: 99999999 kB\nMemAvailable:   {available // 1024} kB\n",
        "proc/self/cgroup": "0::/user/session\n",
        **{f"sys/fs/cgroup/{name}": f"{limit}\n" for name, limit in limits.items()},
    }
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root


@pytest.mark.parametrize(
    "available, limits, jobs",
    [
        (64 * GIB, {"memory.max": "max"}, 8),
        (3 * GIB, {}, 3),
        (64 * GIB, {"user/memory.max": 2 * GIB, "user/session/memory.max": "max"}, 2),
        (64 * GIB, {"memory/memory.limit_in_bytes": GIB // 2}, 1),
    ],
)
def test_the_jobs_fit_into_the_memory_of_machine_and_container(tmp_path, available, limits, jobs):
    assert jobs_for(8, free_memory(machine(tmp_path, available, limits))) == jobs


def test_the_time_left_follows_the_work_that_is_left():
    assert progress_line(1, 100, 30) == "build: 1 %"
    assert progress_line(25, 100, 120) == "build: 25 %, about 6 min left"
    assert progress_line(99, 100, 600) == "build: 99 %, less than a minute left"


def run_build(folder, command, *options):
    (folder / "early").mkdir(exist_ok=True)
    (folder / "build.ninja").write_text(
        f"rule step\n  command = {command}\n  description = Building $out\n"
        "rule configure\n  command = false\nbuild build.ninja: configure\n  generator = 1\n"
        "build first: step\nbuild second: step first\n"
    )
    words = [sys.executable, ROOT / "tools/run_build.py", folder, "second", *options]
    return subprocess.run(words, capture_output=True, text=True)


def test_a_build_shows_its_progress_and_the_words_of_the_compiler(tmp_path):
    done = run_build(tmp_path, "echo warning in $out; touch $out")
    lines = [line.split(",")[0] for line in done.stdout.splitlines() if "cores" not in line]
    assert lines == ["build: 50 %", "warning in first", "build: 100 %", "warning in second"]
    assert done.returncode == 0


def test_a_failure_in_the_background_is_reported_until_a_build_succeeds(tmp_path):
    log = tmp_path / "log"
    done = run_build(tmp_path, "echo no such header; false", "--background", log)
    assert "has failed" in done.stderr and f"The error is in {log}" in done.stderr
    assert "no such header" in log.read_text() and (tmp_path / "early/failed").exists()
    done = run_build(tmp_path, "touch $out", "--background", log)
    assert (done.returncode, done.stderr) == (0, "") and not (tmp_path / "early/failed").exists()
