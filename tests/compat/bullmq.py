#!/usr/bin/python3
"""usage: ./dev compat bullmq=CHECKOUT [NAME=VALUE...]

Runs the default tests of BullMQ against $ASTERIAS, with their default prefix, in a network
namespace that has only loopback. CHECKOUT is taskforcesh/bullmq at the tag v6.2.0, in which you
have installed the packages and run `npm run pretest` and `npx tsc -p tsconfig-cjs.json`. Its
default tests leave out those with fixed addresses.

  against=LIST  one run for each number of partitions, `app` for an application's login with TLS,
                or `redis` for the installed Redis (1,8)
  only=WORDS    only the files whose names contain one of these words, separated by commas
  nodes=N       the size of the cluster (3)

The output of the tests goes to build/compat/bullmq. The exit code is 1 if a later run fails a test
that the first one passes. A run of all tests against three nodes writes its figures into
docs/compatibility.md.
"""
import json
import os
import pathlib
import subprocess

from _job_queues import HOST, compare

# Node finds the packages in the checkout or in a folder above it.
FIND_VITEST = "require('path').dirname(require.resolve('vitest/package.json'))"


def run(checkout, only, output):
    report = output.with_suffix(".json")
    report.unlink(missing_ok=True)
    vitest = subprocess.check_output(["node", "-p", FIND_VITEST], cwd=checkout, text=True).strip()
    command = ["node", f"{vitest}/vitest.mjs", "run", "--no-file-parallelism", "--reporter=verbose"]
    command += ["--reporter=json", f"--outputFile.json={report}", *filter(None, only.split(","))]
    with output.with_suffix(".log").open("w") as log:
        environment = dict(os.environ, REDIS_HOST=HOST, NO_COLOR="1")
        subprocess.run(command, cwd=checkout, env=environment, stdout=log, stderr=log, check=False)
    results = {}
    for file in json.loads(report.read_text())["testResults"]:
        name = pathlib.Path(file["name"]).name
        if not file["assertionResults"]:
            results[name] = False
        for number, test in enumerate(file["assertionResults"], 1):  # some names occur twice
            if test["status"] in ("passed", "failed"):
                results[f"{name} {number}: {test['fullName']}"] = test["status"] == "passed"
    return results


if __name__ == "__main__":
    compare("bullmq", "BullMQ", "src/scripts/index.ts", __doc__, run)
