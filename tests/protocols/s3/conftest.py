import uuid

import pytest
from _cluster import Cluster
from _s3 import client, make_bucket


@pytest.fixture(scope="module")
def node():
    """One node without users, which the tests of a file share."""
    with Cluster(nodes=1, s3=True) as shared:
        yield shared.nodes[0]
        shared.expect_alive()


@pytest.fixture(scope="module")
def s3(node):
    return client(node)


@pytest.fixture
def bucket(s3):
    return make_bucket(s3, "b" + uuid.uuid4().hex[:12])
