import gc

import pytest


@pytest.fixture(autouse=True)
def end_producers():
    """A producer of librdkafka has no close(), and would dial ports that other tests use later."""
    yield
    gc.collect()
