#!/usr/bin/python3
"""usage: ./dev compat librdkafka=CHECKOUT [NAME=VALUE...]

Runs the integration tests of librdkafka against three nodes of $ASTERIAS, in a network namespace
that has only loopback. CHECKOUT is confluentinc/librdkafka at the tag v2.14.1, in which you have
built tests/test-runner. Tests that need Kafka's tools are skipped unless $KAFKA_HOME names a
distribution of Kafka.

  protocol=consumer  consumers use group.protocol=consumer instead of classic
  mode=quick         the suite's quick mode, which leaves out parts of many tests
  jobs=N             so many tests run at a time (8)
  unit=NUMBER        only the tests with this number, such as 0081; may be repeated

The logs go to build/compat/librdkafka-PROTOCOL. The exit code is 1 if a test fails and
librdkafka-2.14.1.txt does not say why. A run of all tests in full mode with $KAFKA_HOME writes its
figures into docs/compatibility.md.
"""
import collections
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

import _sandbox
from _cluster import ROOT, Cluster
from _kafka import servers, wait_for_brokers
from _table import Table, Unknown, record
from _users import ROOT_PASSWORD, close

TABLE = HERE / "librdkafka-2.14.1.txt"
KAFKA_VERSION = "4.0.0"  # the suite chooses tests and expected answers by this version
SECONDS_MAX = 1800
# These tests take longest, so they start first.
LONG = re.compile(r"0113|0103|0102|0098|0089|0091|0086|0084|0077|0052|0045|0030|0026")
# These tests change rights or the settings of brokers, so each gets a cluster of its own.
ALONE = re.compile(r"0109|_auth$|Acls|Scram|AlterConfigs")
# These tests skip themselves unless the client logs in.
LOGS_IN = re.compile(r"0135|0142|authorized_ops")
LOGIN = (
    "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\n"
    f"sasl.username=root\nsasl.password={ROOT_PASSWORD}\n"
)
PASSED, SKIPPED, FAILED = "passed", "skipped", "failed"


@dataclasses.dataclass
class Run:
    """One process of test-runner. It runs the tests that have the same number and scenario, or one
    part of a test, which the table writes as `TEST PART`."""

    scenario: str
    part: str
    tests: list

    def __str__(self):
        return "-".join(filter(None, [self.tests[0], self.part]))


def scenarios_in(source):
    """Returns {test: scenario} for the tests in test.c that need a broker."""
    rows = re.findall(r"_TEST\((\d{4}_\w+),(.*?)(?=_TEST\(|\{NULL\})", source, re.S)
    return {
        test: "noautocreate" if "noautocreate" in flags else "default"
        for test, flags in rows
        if not re.search("TEST_F_(LOCAL|MANUAL)", flags)
    }


def plan(table, scenarios, units):
    """A test that the table does not know never runs, because it might dial a fixed address."""
    known = {name.partition(" ")[0] for names in table.units.values() for name in names}
    if known != scenarios.keys():
        raise Unknown(f"{table.path.name}: other tests: {sorted(known ^ scenarios.keys())}")
    runs = {}
    for unit in units:
        for name in table.tests(unit, counted=True):
            test, _, part = name.partition(" ")
            run = runs.setdefault((unit, scenarios[test], part), Run(scenarios[test], part, []))
            run.tests.append(test)
    return sorted(runs.values(), key=lambda run: not LONG.match(str(run)))


def outcome(log, test, part):
    """Returns PASSED, SKIPPED or FAILED, and the reason. A test that did not end has failed."""
    log = re.sub(r"\x1b\[\d+m", "", log)
    if failure := re.search(rf'### Test "{test}[ "].*?failed at (\S+).*\n(.*)', log):
        return FAILED, f"{failure[1]} {failure[2]}"
    if f"= Test {test} SKIPPED" in log:
        return SKIPPED, "".join(re.findall(rf"\[{test}[ /].*SKIPPING TEST: (.*)", log)[-1:])
    if f"= Test {test} PASSED" not in log:
        return FAILED, "the test did not end"
    if part and not re.search(rf"\[ {part}:.*: PASS ", log):
        return SKIPPED, "".join(re.findall(r": SKIP: (.*)", log)[:1]) or "not in quick mode"
    return PASSED, ""


@contextlib.contextmanager
def brokers(scenario):
    """A cluster with the defaults that the suite expects."""
    creates = "no" if scenario == "noautocreate" else "yes"
    options = ["--kafka-partitions", "4", "--kafka-create-topics", creates]
    options += ["--kafka-initial-rebalance-delay", "3s"]
    with Cluster(kafka=True, options=options) as cluster:
        wait_for_brokers(cluster)
        yield cluster
        cluster.expect_alive()


class Suite:
    def __init__(self, checkout, protocol, quick):
        self.folder = pathlib.Path(checkout, "tests").absolute()
        self.protocol, self.quick = protocol, quick
        self.logs = ROOT / f"build/compat/librdkafka-{protocol}"
        self.logs.mkdir(parents=True, exist_ok=True)

    def environment(self, run, cluster):
        """The suite reads many variables, so the process inherits only those that Java needs."""
        addresses = servers(*cluster.nodes)
        settings = pathlib.Path(cluster.directory, f"{run}.conf")
        login = LOGIN if LOGS_IN.search(str(run)) else ""
        settings.write_text(f"bootstrap.servers={addresses}\n{login}")
        variables = {
            "PATH": os.environ["PATH"],
            "JAVA_HOME": os.environ.get("JAVA_HOME"),
            "KAFKA_PATH": os.environ.get("KAFKA_HOME"),
            "LOG_DIR": cluster.directory,
            "BROKERS": addresses,
            "RDKAFKA_TEST_CONF": str(settings),
            "TEST_KAFKA_VERSION": KAFKA_VERSION,
            "TEST_CONSUMER_GROUP_PROTOCOL": self.protocol,
            "TESTS": run.tests[0][:4],
            "SUBTESTS": run.part and f"{run.part}:",
        }
        return {name: value for name, value in variables.items() if value}

    def run(self, run, shared):
        """Returns {name in the table: outcome}. `shared` has a cluster for each scenario."""
        command = ["./test-runner", "-L", "-S", "-s", run.scenario, *(["-Q"] if self.quick else [])]
        path = self.logs / f"{run}.log"
        with contextlib.ExitStack() as stack:
            cluster = shared[run.scenario]
            if ALONE.search(str(run)) or LOGS_IN.search(str(run)):
                cluster = stack.enter_context(brokers(run.scenario))
            if LOGS_IN.search(str(run)):
                close(cluster)
            with path.open("w") as log, contextlib.suppress(subprocess.TimeoutExpired):
                subprocess.run(
                    command,
                    cwd=self.folder,
                    env=self.environment(run, cluster),
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    timeout=SECONDS_MAX,
                    check=False,
                )
        log = path.read_text(errors="replace")
        return {f"{test} {run.part}".strip(): outcome(log, test, run.part) for test in run.tests}


def results(suite, runs, jobs):
    """Yields the name and the outcome of each test when its process has ended."""
    with contextlib.ExitStack() as stack:
        scenarios = {run.scenario for run in runs}
        shared = {name: stack.enter_context(brokers(name)) for name in scenarios}
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(jobs))
        stack.callback(pool.shutdown, cancel_futures=True)
        futures = [pool.submit(suite.run, run, shared) for run in runs]
        for done in concurrent.futures.as_completed(futures):
            yield from done.result().items()


def options(arguments):
    found = {"librdkafka": "", "protocol": "classic", "mode": "full", "jobs": "8", "unit": []}
    for name, _, value in (argument.partition("=") for argument in arguments):
        if name not in found:
            sys.exit(__doc__)
        found[name] = [*found[name], value] if name == "unit" else value
    if found["protocol"] not in ("classic", "consumer") or found["mode"] not in ("full", "quick"):
        sys.exit(__doc__)
    if not pathlib.Path(found["librdkafka"], "tests/test-runner").exists():
        sys.exit(f"there is no {found['librdkafka']}/tests/test-runner\n\n{__doc__}")
    if not found["jobs"].isdigit() or not int(found["jobs"]):
        sys.exit(__doc__)
    return found


def main():
    found, table = options(sys.argv[1:]), Table(TABLE)
    if unknown := set(found["unit"]) - table.units.keys():
        sys.exit(f"{TABLE.name} has no unit {', '.join(sorted(unknown))}")
    try:
        _sandbox.enter()
    except _sandbox.Unavailable as error:
        sys.exit(f"the tests need a network namespace: {error}")
    suite = Suite(found["librdkafka"], found["protocol"], found["mode"] == "quick")
    scenarios = scenarios_in((suite.folder / "test.c").read_text())
    runs = plan(table, scenarios, found["unit"] or table.units)
    counts, unexplained = collections.Counter(), []
    for name, (state, why) in results(suite, runs, int(found["jobs"])):
        counts[state] += 1
        if name in table.failures and state == FAILED:
            why = f"expected to fail: {table.failures[name]}"
        elif state == FAILED:
            unexplained.append(name)
        print(f"{state} {name}{why and ': '}{why}", flush=True)
    row, total = f"librdkafka, {suite.protocol} protocol", counts[PASSED] + counts[FAILED]
    print(f"{row}: {counts[PASSED]} of {total} passed, and {counts[SKIPPED]} skipped themselves")
    if not found["unit"] and not suite.quick and os.environ.get("KAFKA_HOME"):
        record(ROOT / "docs/compatibility.md", row, counts[PASSED], total)
    if unexplained:
        sys.exit(f"{TABLE.name} does not explain: {', '.join(unexplained)}; logs: {suite.logs}")


if __name__ == "__main__":
    main()
