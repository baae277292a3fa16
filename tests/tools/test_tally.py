"""The tally counts what failed as failed, also when a program dies without a report."""
import json
import shutil
import subprocess

import pytest
import run_tests
from _cluster import ROOT
from tally import Tally, count_ctest, count_pytest

FAILURE = '<failure message="x"/>'
GTEST = """<testsuites><testsuite name="Raft">
<testcase name="Votes" classname="Raft" status="run" result="completed"/>
<testcase name="Commits" classname="Raft" status="run" result="completed">{}</testcase>
<testcase name="Later" classname="Raft" status="run" result="skipped"/>
</testsuite></testsuites>"""
CASES = """
import pytest, signal
@pytest.fixture
def broken():
    yield
    raise OSError
def test_passes(): pass
def test_fails(): assert False
def test_skips(): pytest.skip()
def test_teardown(broken): pass
@pytest.mark.timeout(0.2)
def test_hangs(): signal.pause()
"""


def counted(folder, entries, gtest=None):
    cases = [
        f'<testcase name="{name}" status="{status}">{FAILURE * (status == "fail")}</testcase>'
        for name, status in entries.items()
    ]
    (folder / "ctest.xml").write_text(f"<testsuite>{''.join(cases)}</testsuite>")
    if gtest is not None:
        (folder / "test_core_raft.xml").write_text(GTEST.format(gtest))
    tally = Tally()
    count_ctest(folder / "ctest.xml", folder, tally)
    return tally


def test_plain_entries_count_one_each(tmp_path):
    tally = counted(tmp_path, {"tidy": "run", "rooms": "fail"})
    assert (tally.passed, tally.failures) == (1, ["rooms"])


def test_gtest_binaries_count_case_by_case(tmp_path):
    tally = counted(tmp_path, {"core/raft": "run"}, gtest="")
    assert (tally.passed, tally.failures, tally.skipped) == (2, [], ["Raft.Later"])


@pytest.mark.parametrize(
    "gtest, failure",
    [
        (FAILURE, "Raft.Commits"),
        (None, "core/raft"),
        ("", "core/raft (its cases passed, the program did not end well)"),
    ],
    ids=["case fails", "dies before its report", "dies after its report"],
)
def test_a_failed_binary_counts_once(tmp_path, gtest, failure):
    assert counted(tmp_path, {"core/raft": "fail"}, gtest).failures == [failure]


def test_a_binary_that_is_missing_failed(tmp_path):
    missing = '<testcase name="base" status="notrun"><skipped message="Unable to find executable"/>'
    (tmp_path / "ctest.xml").write_text(f"<testsuite>{missing}</testcase></testsuite>")
    tally = Tally()
    count_ctest(tmp_path / "ctest.xml", tmp_path, tally)
    assert tally.failures == ["base"]


def counted_by_pytest(folder, files):
    """Runs these files of tests with the project's settings and scheduler."""
    shutil.copytree(ROOT / "tests/harness", folder / "tests/harness")
    shutil.copy(ROOT / "pytest.ini", folder)
    for name, text in {"conftest.py": 'pytest_plugins = ["harness.schedule"]', **files}.items():
        (folder / "tests" / name).write_text(text)
    subprocess.run([*run_tests.PYTEST, "-n2", "--junitxml=report.xml"], cwd=folder, check=False)
    tally = Tally()
    count_pytest(folder / "report.xml", tally)
    return tally


def test_each_test_of_pytest_counts_once(tmp_path):
    tally = counted_by_pytest(tmp_path, {"test_a.py": CASES})
    failures = [f"tests/test_a.py::test_{name}" for name in ("fails", "hangs", "teardown")]
    assert (tally.passed, sorted(tally.failures)) == (1, failures)
    assert tally.skipped == ["tests/test_a.py::test_skips"]


def test_a_file_that_is_marked_together_runs_in_order_in_one_process(tmp_path):
    text = """
import pytest
pytestmark, seen = pytest.mark.together, []
@pytest.mark.parametrize("number", range(6))
def test_order(number):
    assert len(seen) == number
    seen.append(number)
"""
    tally = counted_by_pytest(tmp_path, {"test_a.py": text, "test_b.py": text})
    assert (tally.passed, tally.failures) == (12, [])


def test_the_ten_slowest_are_named_before_the_last_line():
    tally = Tally()
    tally.seconds = {f"item{seconds}": seconds for seconds in range(12)}
    tally.failed("rooms")
    lines = tally.lines()
    assert [line.split()[-1] for line in lines[:-2]] == [f"item{n}" for n in range(11, 1, -1)]
    assert lines[-2:] == ["failed: rooms", "0 passed, 1 failed"]


def test_the_record_of_a_run_has_its_time_and_counts(tmp_path):
    tally = Tally()
    tally.passed = 7
    tally.failed("rooms")
    run_tests.record(tmp_path / "last.json", 61.04, tally)
    last = json.loads((tmp_path / "last.json").read_text())
    assert (last["seconds"], last["passed"], last["failed"]) == (61.0, 7, 1)
    assert last["commit"] and last["ended"]
