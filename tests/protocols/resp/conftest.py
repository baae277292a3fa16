"""The redis-server with which the tests of this folder compare Asterias."""
import _redis8
import pytest
from _redis_server import redis_server
from _resp import Resp


@pytest.fixture(scope="module")
def shared_peer():
    if not _redis8.CAN_COMPARE:
        pytest.skip("there is no redis-server 7.0 or 8.0 to compare with")
    # `hz` is how often the server looks for timeouts.
    with redis_server("--enable-debug-command", "local", "--hz", 500) as address:
        yield address


@pytest.fixture
def peer(shared_peer):
    """The address of a redis-server without keys."""
    with Resp(shared_peer) as client:
        client.call("FLUSHALL")
    return shared_peer
