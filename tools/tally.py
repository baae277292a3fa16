"""Counts the reports of ctest and pytest.

  - An entry of ctest that is a GoogleTest binary counts case by case; any other counts as one.
  - A test of pytest counts as one.
A binary that dies counts as one failed. Skipped cases count as neither, and are named.
"""
import pathlib
import re
import xml.etree.ElementTree as ElementTree

SLOWEST = 10


class Tally:
    def __init__(self) -> None:
        self.passed = 0
        self.failures: list[str] = []
        self.skipped: list[str] = []
        self.seconds: dict[str, float] = {}  # of each build step, ctest entry and pytest item

    def failed(self, name: str) -> None:
        self.failures.append(name)

    def lines(self) -> list[str]:
        slowest = sorted(self.seconds.items(), key=lambda item: -item[1])[:SLOWEST]
        return [
            *(f"slow: {seconds:4.0f} s  {name}" for name, seconds in slowest),
            *(f"skipped: {name}" for name in self.skipped),
            *(f"failed: {name}" for name in self.failures),
            f"{self.passed} passed, {len(self.failures)} failed",
        ]


def gtest_cases(report: pathlib.Path, tally: Tally) -> int:
    """Adds the cases of one GoogleTest report; returns how many of them failed."""
    failed = 0
    for case in ElementTree.parse(report).getroot().iter("testcase"):
        name = f"{case.get('classname')}.{case.get('name')}"
        if case.find("failure") is not None:
            tally.failed(name)
            failed += 1
        elif case.get("status") == "notrun" or case.get("result") in ("skipped", "suppressed"):
            tally.skipped.append(name)
        else:
            tally.passed += 1
    return failed


def count_ctest(junit: pathlib.Path, reports: pathlib.Path, tally: Tally) -> None:
    for test in ElementTree.parse(junit).getroot().iter("testcase"):
        name, status = test.attrib["name"], test.get("status")
        tally.seconds[name] = float(test.get("time", 0))
        report = reports / f"test_{name.replace('/', '_')}.xml"
        ran_well = status == "run"
        missing = test.find("skipped[@message='Unable to find executable']") is not None
        if status in ("disabled", "notrun") and test.find("failure") is None and not missing:
            tally.skipped.append(name)
        elif report.exists():
            if gtest_cases(report, tally) == 0 and not ran_well:
                tally.failed(f"{name} (its cases passed, the program did not end well)")
        elif ran_well:
            tally.passed += 1
        else:
            begun = re.findall(r"^\[ RUN +\] (\S+)", test.findtext("system-out", ""), re.M)
            tally.failed(f"{name} (in {begun[-1]})" if begun else name)


def count_pytest(junit: pathlib.Path, tally: Tally) -> None:
    for test in ElementTree.parse(junit).getroot().iter("testcase"):
        name = f"{test.get('file', test.get('classname'))}::{test.get('name')}"
        tally.seconds[name] = float(test.get("time", 0))
        if test.find("failure") is not None or test.find("error") is not None:
            tally.failed(name)
        elif test.find("skipped") is not None:
            tally.skipped.append(name)
        else:
            tally.passed += 1
