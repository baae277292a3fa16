"""A plugin of pytest that runs each test with the marker `namespaces` in Linux namespaces.

A second pytest runs the test and its fixtures there, so its processes, mounts and network
interfaces end with it. If the machine offers no namespaces, the test is skipped, and a long check
fails.
"""
import subprocess
import sys
from typing import Any

import _sandbox
import pytest

SKIPPED = 77  # the exit code with which the second pytest reports a skipped test


class InNamespaces(pytest.Item):
    """Takes the place of a test in the first pytest."""

    def __init__(self, test: pytest.Item, **arguments: Any) -> None:
        super().__init__(**arguments)
        self.test, self.own_markers = test, test.own_markers

    def runtest(self) -> None:
        soak = self.get_closest_marker("soak")
        cannot_run: Any = pytest.fail if soak else pytest.skip
        try:
            command = ["setpriv", "--pdeathsig", "KILL", *_sandbox.namespaces()]
        except _sandbox.Unavailable as error:
            cannot_run(f"this machine offers no namespaces: {error}")
        command += ["env", f"{_sandbox.MARK}=inside", sys.executable, "-m", "pytest", self.nodeid]
        command += ["-sqq", "-o", "cache_dir=build/pytest/namespaces"]
        if soak:
            command += self.config.pluginmanager.getplugin("harness.soak").options_of(self)
        code = subprocess.run(command, cwd=self.config.rootpath, check=False).returncode
        if code == SKIPPED:
            cannot_run("the namespaces of this machine lack something that the test needs")
        if code != 0:
            pytest.fail("the test failed in its namespaces; see its output", pytrace=False)

    def reportinfo(self) -> Any:
        return self.test.reportinfo()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    if _sandbox.is_inside():
        _sandbox.enter()
        return
    for at, item in enumerate(items):
        if item.parent and item.get_closest_marker("namespaces"):
            items[at] = InNamespaces.from_parent(item.parent, name=item.name, test=item)


def pytest_terminal_summary(terminalreporter: Any) -> None:
    if _sandbox.is_inside() and (skipped := terminalreporter.stats.get("skipped")):
        pytest.exit(str(skipped[0].longrepr), SKIPPED)
