import contextlib

import pytest
from _zookeeper import connect


@pytest.fixture
def session():
    """A function that connects a client to a node, until the end of the test."""
    with contextlib.ExitStack() as stack:
        yield lambda node, **keywords: stack.enter_context(connect(node.zookeeper, **keywords))
