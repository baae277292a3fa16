"""What cluster/test_every_event.py asks of a facet. A sample is an application of one facet, whose
stock client connects to one node and lives as long as the sample."""
import contextlib
from collections.abc import Callable
from typing import Any, TypeVar

import pytest
import redis
from _cluster import Cluster, Node
from _tap import PATIENCE, Failure, poll

from samples.secured import Secured

ITEMS = ("before", "meanwhile", "after")
Result = TypeVar("Result")


def patiently(action: Callable[[], Result]) -> Result:
    """Repeats the action after each error of a client. A failed assertion ends it at once."""
    errors: list[Exception] = []

    def attempt() -> tuple[Result] | None:
        try:
            return (action(),)
        except AssertionError:
            raise
        except Exception as error:  # each library has errors of its own
            errors[:] = [error]
            return None

    try:
        result: Result = poll(attempt, PATIENCE, "an answer")[0]
    except Failure as failure:
        raise failure from errors[0]
    return result


class Sample:
    # The keyspaces that it uses. "@files" stands for "@files.1" and its siblings, too.
    keyspaces: tuple[str, ...] = ()
    # Whether its items outlast a restore and a recovery.
    is_durable = True

    def __init__(self, cluster: Cluster, node: Node) -> None:
        self.cluster, self.node = cluster, node
        self.secrets = cluster.secrets if isinstance(cluster, Secured) else None
        self.closing = contextlib.ExitStack()

    def prepare(self) -> None:
        """Creates what its items need. Like write() and read(), it is repeated after an error."""

    def write(self, item: str) -> None:
        """Stores one of ITEMS, and returns only if that was acknowledged."""
        raise NotImplementedError

    def read(self) -> set[str]:
        raise NotImplementedError

    def silent_refusals(self) -> float:
        """Rises when a full disk refuses a write, if the client then waits and reports no error."""
        return 0

    def numbers(self) -> dict[str, int]:
        """Draws its tokens, revisions or IDs, each of which has to be above all earlier ones."""
        return {}

    def hold(self, seconds: int) -> None:
        """Begins work under a lease, a heartbeat or a timeout of so many seconds."""

    def renew(self) -> None:
        """Asserts that it still has the work, and starts its time anew."""

    def finish(self) -> None:
        """Ends the work, and asserts that nobody else was given it."""

    def expect_aborted(self) -> None:
        """After a restore of a backup that has the work: its client is not told of a success."""

    def remove(self) -> None:
        """The steps of the manual before the keyspaces are dropped."""

    def reopen(self) -> None:
        """The steps of the manual after a restore."""


class RedisSample(Sample):
    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        login: dict[str, Any] = {}
        if secrets := self.secrets:
            login = {"username": secrets.user, "password": secrets.password}
            login |= {"ssl": True, "ssl_ca_certs": secrets.ca}
        client = redis.Redis(*node.resp, decode_responses=True, socket_timeout=PATIENCE, **login)
        self.call: Callable[..., Any] = self.closing.enter_context(client).execute_command

    def unless(self, code: str, *words: object) -> Any:
        """The reply of a command that must not be refused with this code."""
        try:
            return self.call(*words)
        except redis.ResponseError as error:
            assert not str(error).startswith(code), f"{words}: {error}"
            raise

    def expect_refused(self, code: str, *words: object) -> None:
        with pytest.raises(AssertionError, match=code):
            patiently(lambda: self.unless(code, *words))


def fields(reply: list[Any]) -> dict[str, Any]:
    return dict(zip(reply[::2], reply[1::2]))
