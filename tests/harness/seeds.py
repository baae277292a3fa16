"""A plugin of pytest that seeds the tests. Every run draws the same numbers, unless $SEED is set.

A test that failed for a new seed would fail a change that has nothing to do with it. So only long
checks look for new cases, and runs with SEED=random.
"""
import os
import random

import pytest
from _tap import seed_or

DEFAULT = 1


def new_seed() -> int:
    return random.SystemRandom().randrange(1 << 32)


def seed_of(item: pytest.Item) -> int:
    return seed_or(new_seed() if item.get_closest_marker("soak") else DEFAULT)


def pytest_configure() -> None:
    """The workers inherit the number, so one seed describes the whole run."""
    if os.environ.get("SEED") == "random":
        os.environ["SEED"] = str(new_seed())


def pytest_report_header() -> list[str]:
    return [f"SEED={os.environ['SEED']}"] if os.environ.get("SEED") else []


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Seeds the functions of the module `random`. Client libraries draw names with them, which
    must differ between the tests that share a cluster."""
    random.seed(f"{seed_of(item)}/{item.nodeid}")


@pytest.fixture
def seed(request: pytest.FixtureRequest) -> int:
    """The seed of this test. The output of a failed test shows it."""
    number = seed_of(request.node)
    print(f"SEED={number}")
    return number
