#!/usr/bin/python3
"""usage: ./dev compat rq=CHECKOUT [NAME=VALUE...]

Runs the tests of RQ against $ASTERIAS, in a network namespace that has only loopback. CHECKOUT is
rq/rq at the tag v2.10. It needs the modules click, croniter, psutil and redis. The tests that name
other hosts are left out, and so are those that RQ marks as slow, unless RUN_SLOW_TESTS_TOO is set.

  against=LIST  one run for each number of partitions, `app` for an application's login with TLS,
                or `redis` for the installed Redis (1,8)
  only=WORDS    only the tests whose names contain one of these words, separated by commas
  nodes=N       the size of the cluster (3)

The output of the tests goes to build/compat/rq. The exit code is 1 if a later run fails a test that
the first one passes. A run of all tests against three nodes writes its figures into
docs/compatibility.md.
"""
import os
import subprocess
import sys
from xml.etree import ElementTree

from _job_queues import compare

NAME_OTHER_HOSTS = ("webhook", "test_helpers", "config_file", "config_env", "execution_with_url")


def run(checkout, only, output):
    report = output.with_suffix(".xml")
    report.unlink(missing_ok=True)
    chosen = " and ".join(f"not {word}" for word in NAME_OTHER_HOSTS)
    chosen += f" and ({' or '.join(only.split(','))})" if only else ""
    command = [sys.executable, "-m", "pytest", "-v", "-p", "no:cacheprovider", "-k", chosen]
    paths = os.pathsep.join(filter(None, [str(checkout), os.environ.get("PYTHONPATH")]))
    environment = dict(os.environ, PYTHONDONTWRITEBYTECODE="1", PYTHONPATH=paths)
    with output.with_suffix(".log").open("w") as log:
        command += [f"--junitxml={report}", "tests"]
        subprocess.run(command, cwd=checkout, env=environment, stdout=log, stderr=log, check=False)
    results = {}
    for test in ElementTree.parse(report).iter("testcase"):
        if test.find("skipped") is None:
            has_passed = test.find("failure") is None and test.find("error") is None
            results[f"{test.get('classname')}.{test.get('name')}"] = has_passed
    return results


if __name__ == "__main__":
    compare("rq", "RQ", "rq/queue.py", __doc__, run)
