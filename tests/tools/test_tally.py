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
FILES = {
    "lines.py": "print('ok ping'); print('not ok get: nil'); print('ok set')",
    "silent.py": "pass",
    "silent_failure.py": "raise SystemExit(3)",
    "skips.py": "print('skip cut links: no namespaces')",
    "dies.py": "print('ok ping', flush=True); raise SystemExit(1)",
    "hangs.py": "import signal; signal.pause()",
    "_helper.py": "raise SystemExit(1)",
    "folder/test_cases.py": """
import pytest
@pytest.fixture
def broken():
    yield
    raise OSError
def test_passes(): pass
def test_fails(): assert False
def test_skips(): pytest.skip()
def test_teardown(broken): pass
""",
    "conftest.py": """
import pytest
pytest_plugins = ["harness.scripts", "harness.schedule"]
def pytest_itemcollected(item):
    if item.path.name == "hangs.py":
        item.add_marker(pytest.mark.timeout(0.2))
""",
}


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


def test_scripts_count_their_lines_and_tests_one_each(tmp_path):
    tests = tmp_path / "tests"
    shutil.copytree(ROOT / "tests/harness", tests / "harness")
    shutil.copy(ROOT / "pytest.ini", tmp_path)
    for helper in ROOT.glob("tests/_*.py"):
        shutil.copy(helper, tests)
    (tests / "folder").mkdir()
    for name, text in FILES.items():
        (tests / name).write_text(text)
    subprocess.run([*run_tests.PYTEST, "-n2", "--junitxml=report.xml"], cwd=tmp_path, check=False)
    tally = Tally()
    count_pytest(tmp_path / "report.xml", tally)
    assert sorted(tally.failures) == [
        "tests/dies.py: exit code 1",
        "tests/folder/test_cases.py::test_fails",
        "tests/folder/test_cases.py::test_teardown",
        "tests/hangs.py",
        "tests/lines.py: get: nil",
        "tests/silent_failure.py: exit code 3",
    ]
    assert sorted(tally.skipped) == [
        "tests/folder/test_cases.py::test_skips",
        "tests/skips.py: cut links: no namespaces",
    ]
    assert tally.passed == 5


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
