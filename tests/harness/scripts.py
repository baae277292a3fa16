"""A plugin of pytest that runs each script tests/NAME.py as one item, in a process of its own.

A script prints `ok WHAT`, `not ok WHAT` or `skip WHAT` for each of its cases. These lines become
properties of the item, from which tools/run_tests.py counts the cases.
"""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

import pytest
from _cluster import ASTERIAS, BUILD, ROOT

CASE = re.compile(r"^(ok|not ok|skip)\b[ \t]*(.*)$", re.M)


def is_script(path: pathlib.Path) -> bool:
    helper = path.name.startswith("_") or path.name == "conftest.py"
    return path.parent == ROOT / "tests" and path.suffix == ".py" and not helper


def cases_of(output: str, code: int) -> list[tuple[str, str]]:
    """The (verdict, text) of each case. A script that prints none is one case."""
    cases = CASE.findall(output)
    if code != 0 and not any(verdict == "not ok" for verdict, _ in cases):
        cases.append(("not ok", f"exit code {code}"))
    return cases or [("ok", "exit code 0")]


def run_script(path: pathlib.Path) -> tuple[str, int]:
    """Returns the script's output and exit code, and kills every process that it left behind."""
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "INT", sys.executable, str(path)],  # ends with its worker
            cwd=ROOT,
            env=dict(os.environ, ASTERIAS=ASTERIAS, TEST_BUILD=BUILD),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            process.wait()
        finally:  # also after Ctrl-C and at the time limit
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            log.seek(0)
            output = log.read()
            print(output, end="")
    return output, process.returncode


class ScriptRun(pytest.Item):
    def runtest(self) -> None:
        cases = cases_of(*run_script(self.path))
        self.user_properties += cases
        failed = [f"not ok {text}" for verdict, text in cases if verdict == "not ok"]
        if failed:
            pytest.fail("\n".join(failed), pytrace=False)
        if all(verdict == "skip" for verdict, _ in cases):
            pytest.skip(cases[0][1])

    def reportinfo(self) -> tuple[pathlib.Path, int, str]:
        return self.path, 0, self.path.name


class Script(pytest.File):
    def collect(self) -> list[pytest.Item]:
        return [ScriptRun.from_parent(self, name="script")]


def pytest_collect_file(file_path: pathlib.Path, parent: pytest.Collector) -> Script | None:
    # pytest takes a file that the command line names for a module, and calls the next hook.
    if is_script(file_path) and not parent.session.isinitpath(file_path):
        return Script.from_parent(parent, path=file_path)
    return None


def pytest_pycollect_makemodule(
    module_path: pathlib.Path, parent: pytest.Collector
) -> Script | None:
    return Script.from_parent(parent, path=module_path) if is_script(module_path) else None
