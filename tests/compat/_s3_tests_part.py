"""A plugin of pytest that runs the tests of s3-tests in parallel, each with a timeout.

The workers are forked after the collection, which takes seconds. $TEST_PART is a directory with
plain.conf, tls.conf and `plan`. The plugin appends the outcomes to the file `seen` there.
"""
import functools
import gc
import json
import multiprocessing
import os
import pathlib
import re
import signal
import sys

import pytest
import requests
from botocore.handlers import BUILTIN_HANDLERS

PART = pathlib.Path(os.environ["TEST_PART"])
PLAN = json.loads((PART / "plan").read_text())
SECONDS_MAX, SLEEPER_SECONDS_MAX = 90, 180
SLEEPERS_AT_ONCE = 20
# This test expects that the store has no bucket, so it runs before all others.
FIRST = "test_list_buckets_paginated"
ITEMS, REPORTS = [], []


class NoEnd(BaseException):
    """It is not an Exception, so that no test catches it."""


def too_long(*_):
    raise NoEnd("the test did not end in time")


def sleeps(item):
    return bool(item.get_closest_marker("lifecycle_expiration")) or (
        "sleep" in item.function.__code__.co_names
    )


def needs_tls(item):
    """Amazon's S3 and MinIO accept a customer's key only over TLS."""
    return bool(item.get_closest_marker("encryption"))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call):
    report = (yield).get_result()
    if call.excinfo:
        error = " ".join(f"{call.excinfo.typename}: {call.excinfo.value}".split())[:300]
        lines = [part.lineno + 1 for part in call.excinfo.traceback if "test_" in part.path.name]
        where = f"line {lines[-1]}" if lines else call.when
        REPORTS.append((report.outcome, f"{error} [{where}]", report.longreprtext))


def run(index):
    """Without a next item, pytest ends all fixtures. So each test draws its own prefix for buckets,
    and a bucket that one test cannot delete does not fail the clean-up of the others."""
    item = ITEMS[index]
    os.environ["S3TEST_CONF"] = str(PART / ("tls.conf" if needs_tls(item) else "plain.conf"))
    REPORTS.clear()
    seconds = SLEEPER_SECONDS_MAX if sleeps(item) else SECONDS_MAX
    signal.signal(signal.SIGALRM, too_long)
    signal.setitimer(signal.ITIMER_REAL, seconds, seconds)  # the clean-up may hang too
    item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    signal.setitimer(signal.ITIMER_REAL, 0)
    state, why, trace = REPORTS[0] if REPORTS else ("passed", "", "")
    line = {"unit": item.path.name, "test": item.name, "state": state, "why": why, "trace": trace}
    with open(PART / "seen", "ab", buffering=0) as file:
        file.write(json.dumps(line).encode() + b"\n")


def reuse_clients(suite):
    """The fixtures make seven clients for each test, which takes longer than most tests. The tests
    have imported these functions already, so they still get new clients."""

    def reusing(make):
        for_settings = functools.cache(lambda _: make())
        return lambda: for_settings(os.environ["S3TEST_CONF"])

    for name in ("get_client", "get_alt_client", "get_tenant_client", "get_iam_client"):
        setattr(suite, name, reusing(getattr(suite, name)))


def set_code(http_response, context, **_):
    if http_response.status_code == 200:
        operator = json.loads((PART / "operator").read_text())
        query = {"op": "set", "bucket": context["input_params"]["Bucket"], "code": PLAN["code"]}
        url, login = operator["url"] + "/v1/storage", ("root", operator["password"])
        requests.post(url, params=query, auth=login, timeout=SECONDS_MAX).raise_for_status()


if PLAN["code"]:
    BUILTIN_HANDLERS.append(("after-call.s3.CreateBucket", set_code))


def pytest_runtestloop(session):
    if len(session.items) != PLAN["total"]:
        pytest.exit(f"the checkout has {len(session.items)} tests, and not {PLAN['total']}", 2)
    ITEMS.extend(item for item in session.items if re.search(PLAN["only"], item.name))
    suite = sys.modules["s3tests.functional"]
    suite.get_client(), suite.get_iam_client()  # loads botocore's models once, for all workers
    reuse_clients(suite)
    gc.freeze()
    first = [at for at, item in enumerate(ITEMS) if item.name == FIRST]
    sleepers = [at for at, item in enumerate(ITEMS) if sleeps(item)]
    others = sorted(set(range(len(ITEMS))) - {*first, *sleepers})
    pool = multiprocessing.get_context("fork").Pool
    with pool(SLEEPERS_AT_ONCE) as idle, pool(PLAN["jobs"]) as busy:
        busy.map(run, first)
        sleeping = idle.map_async(run, sleepers, chunksize=1)
        busy.map(run, others, chunksize=1)
        sleeping.get()
    return True
