"""One node with two shards for the tests of a file, each of which has a service of its own."""
import itertools

import pytest
from _backend import Site
from _cluster import Cluster

NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def node():
    with Cluster(nodes=1, shards=2, proxy=True) as cluster:
        yield cluster.nodes[0]
        cluster.expect_alive()


@pytest.fixture
def sites():
    made = []

    def make(node):
        made.append(Site(node, f"web{next(NUMBERS)}"))
        made[-1].route()
        return made[-1]

    yield make
    for backend in (backend for site in made for backend in site.backends):
        backend.kill()


@pytest.fixture
def site(node, sites):
    return sites(node)
