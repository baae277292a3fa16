"""The tests of redis-py (a checkout of redis/redis-py, run by pytest) against a running server."""
import collections
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
SECONDS_MAX = 1800
DATABASE = 9  # that of the suite's own default


def version_of(checkout):
    """A checkout of 4.3.4 states its version only in setup.py."""
    text = (pathlib.Path(checkout) / "redis/__init__.py").read_text()
    stated = re.search(r'^__version__ = "(.+)"', text, re.M)
    return stated[1] if stated else "4.3.4"


class Suite:
    def __init__(self, checkout):
        self.checkout = pathlib.Path(checkout)
        self.is_old = version_of(checkout) == "4.3.4"

    def __enter__(self):
        self.part = pathlib.Path(tempfile.mkdtemp(prefix="asterias-redis-py-"))
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.part, ignore_errors=True)

    def units(self):
        tests = self.checkout / "tests"
        return sorted(str(path.relative_to(tests)) for path in tests.rglob("test_*.py"))

    def run(self, address, unit, left_out, options=()):
        """[(test, outcome, why)] in order, every test first with the outcome `collected`; and the
        last words of pytest, which are all there is if it cannot start."""
        (self.part / "skip").write_text("\n".join(left_out))
        (self.part / "seen").write_text("")
        quiet = ("-q", "-p", "no:cacheprovider", "-p", "_pytest_part")
        url = "redis://{}:{}/{}".format(*address, DATABASE)
        # Without the second address, the tests of modules connect to a fixed port.
        urls = ("--redis-url", url, "--redismod-url" if self.is_old else "--redis-mod-url", url)
        done = subprocess.run(
            [sys.executable, "-m", "pytest", *quiet, f"tests/{unit}", *urls, *options],
            cwd=self.checkout,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=SECONDS_MAX,
            check=False,
            env=dict(
                os.environ,
                TEST_PART=str(self.part),
                PYTHONPATH=str(HERE),
                PYTHONDONTWRITEBYTECODE="1",
            ),
        )
        seen = [json.loads(line) for line in (self.part / "seen").read_text().splitlines()]
        told = (done.stdout + done.stderr).decode(errors="replace").strip().splitlines()
        found = [(one["test"], one["outcome"], one.get("error")) for one in seen]
        return found, " / ".join(told[-2:])


def run_unit(suite, table, address, unit, _say):
    """As _redis.run_unit, without what concerns a connection: each test has one of its own."""
    counted = table.tests(unit, counted=True)
    seen, last_words = suite.run(address, unit, table.tests(unit, counted=False))
    table.check_tests(unit, [name for name, outcome, _ in seen if outcome == "collected"])
    results = dict.fromkeys(counted, f"not reached: {last_words}"[:300])
    left_out = set()
    for name, outcome, why in seen:
        if outcome == "skipped":
            left_out.add(name)
        elif outcome == "passed":
            results[name] = None
        elif outcome == "failed":
            results[name] = why
    return {name: why for name, why in results.items() if name not in left_out}, len(left_out)


def run_json(checkout, address, say):
    """Runs the tests of JSON of a current redis-py in RESP2 and RESP3. Returns if all passed."""
    all_passed = True
    with Suite(checkout) as suite:
        for protocol in ("2", "3"):
            # The suite's own filters of warnings need the package coverage.
            options = ("--protocol", protocol, "-o", "filterwarnings=")
            seen, last_words = suite.run(address, "test_json.py", [], options)
            outcomes = collections.Counter(outcome for _, outcome, _ in seen)
            ran = outcomes["collected"] - outcomes["skipped"]
            say(f"RESP{protocol}: {outcomes['passed']} of {ran}; {outcomes['skipped']} skipped")
            for name, outcome, why in seen:
                if outcome == "failed":
                    say(f"  not ok {name}: {why}")
            if not seen:
                say(last_words)
            all_passed &= outcomes["passed"] == ran > 0
    return all_passed
