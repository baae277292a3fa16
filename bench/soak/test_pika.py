"""The acceptance tests of pika against three nodes, with the installed pika.

$PIKA_SOURCE is a source tree of that version of pika. Its tests insist on port 5672, so they and
the cluster run in a network namespace of their own. pika_failures.txt explains each test that does
not pass. The check fails if that file is wrong, or if fewer than 95 % of the tests pass."""
import json
import os
import pathlib
import shutil
import subprocess
import sys

import pika
import pytest
from _cluster import ROOT, Cluster
from _tap import equal, expect

HERE = pathlib.Path(__file__).resolve().parent
SHARE_MIN = 0.95
# The other files of tests/acceptance use mocks and plain sockets, and no broker.
UNITS = ("blocking_adapter_test.py", "async_adapter_tests.py")


def explained_failures() -> set[str]:
    lines = (HERE / "pika_failures.txt").read_text().splitlines()
    return {line.partition(": ")[0] for line in lines if line and not line.startswith("#")}


def run_tests(directory: pathlib.Path) -> list[dict[str, str]]:
    """Runs the tests that lie below `directory`, and returns the notes of _pytest_part.py."""
    for name in ("skip", "seen"):
        (directory / name).write_text("")
    command = [sys.executable, "-B", "-m", "pytest", "-q", "--tb=no", "-p", "_pytest_part"]
    done = subprocess.run(
        [*command, *(f"tests/acceptance/{unit}" for unit in UNITS)],
        cwd=directory,
        env={**os.environ, "TEST_PART": str(directory), "PYTHONPATH": str(ROOT / "tests/compat")},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=1800,
        check=False,
    )
    expect(done.returncode in (0, 1), f"pytest: {(done.stdout + done.stderr)[-1000:]}")
    return [json.loads(line) for line in (directory / "seen").read_text().splitlines()]


def judge(notes: list[dict[str, str]]) -> None:
    def tests(outcome: str) -> set[str]:
        return {note["test"] for note in notes if note["outcome"] == outcome}

    counted = tests("collected") - tests("skipped")
    failed = tests("failed") | (counted - tests("passed"))
    for note in notes:
        if note["outcome"] == "failed":
            print(f"  does not pass: {note['test']}: {note['error']}")
    passed = len(counted - failed)
    print(
        f"figure: {passed} of {len(counted)} acceptance tests of pika pass;"
        f" the suite itself skips {len(tests('skipped'))} more on this system"
    )
    equal(sorted(failed ^ explained_failures()), [], "tests that pika_failures.txt is wrong about")
    expect(passed and passed >= SHARE_MIN * len(counted), f"fewer than {SHARE_MIN:.0%} pass")


@pytest.mark.soak("pika", packages="test pika")
@pytest.mark.namespaces
def test_acceptance() -> None:
    """pika's own acceptance tests pass at the AMQP port; $PIKA_SOURCE names a checkout of pika."""
    source, version = pathlib.Path(os.environ.get("PIKA_SOURCE", "/")), pika.__version__
    module = source / "pika/__init__.py"
    assert module.exists() and f"'{version}'" in module.read_text(), (
        f"set PIKA_SOURCE to the source of pika {version}, the installed version. This command"
        f" gets it: git clone --depth 1 --branch {version} https://github.com/pika/pika"
    )
    cluster = Cluster()
    cluster.nodes[1].options = [*cluster.nodes[1].options, "--amqp-port", "5672"]
    with cluster:
        # Beside the rest of the source tree, the tests would import its pika.
        directory = pathlib.Path(cluster.directory, "pika")
        shutil.copytree(source / "tests", directory / "tests")
        notes = run_tests(directory)
        cluster.expect_alive()
    judge(notes)
