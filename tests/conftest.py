"""The fixtures of all Python tests, and the plugins of tests/harness."""
import contextlib
import os
import pathlib
import random
import signal
import threading

import pytest

# A failed `assert` in a helper shows its values only if this precedes the helper's import.
pytest.register_assert_rewrite(*(path.stem for path in pathlib.Path(__file__).parent.glob("_*.py")))

from _cluster import Cluster

pytest_plugins = ["harness.scripts", "harness.schedule", "harness.memory_disk", "harness.soak"]

FAILED = pytest.StashKey[bool]()


def pytest_configure():
    """SIGTERM acts like Ctrl-C, so that the fixtures end their nodes."""
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    if (yield).get_result().failed:
        item.stash[FAILED] = True


@pytest.fixture
def start_cluster(request):
    """A function that starts a Cluster with the given arguments and returns it once it serves.

    The nodes end with the test. If the test failed, their data and logs stay. A node that ended
    by itself fails the test, unless the test has collected it with kill() or terminate().
    """
    clusters = []

    def start(**arguments):
        clusters.append(Cluster(**arguments).__enter__())
        return clusters[-1]

    yield start
    failed = True
    try:
        if not request.node.stash.get(FAILED, False):
            for started in clusters:
                started.expect_alive()
            failed = False
    finally:
        for started in clusters:
            started.__exit__(AssertionError if failed else None)


@pytest.fixture
def cluster(request, start_cluster):
    """A new cluster of three nodes, or what `@pytest.mark.cluster(nodes=1, ...)` asks for."""
    marker = request.node.get_closest_marker("cluster")
    return start_cluster(**(marker.kwargs if marker else {}))


@pytest.fixture(scope="module")
def start_node():
    """A function that starts a cluster of one for all tests of a file, and returns its node."""
    with contextlib.ExitStack() as stack:

        def start(**arguments):
            started = stack.enter_context(Cluster(nodes=1, **arguments))
            stack.callback(started.expect_alive)
            return started.nodes[0]

        yield start


@pytest.fixture
def seed():
    """A random seed, or $SEED. The output of a failed test shows it."""
    number = int(os.environ.get("SEED") or random.SystemRandom().randrange(1 << 32))
    print(f"SEED={number}")
    return number
