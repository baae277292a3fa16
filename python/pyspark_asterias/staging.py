"""How the rows of a job take effect exactly once, without passing through its driver.

1. Each attempt of a task stores its commands in chunks, which are strings under a name of its own.
2. Spark reports one attempt of each task to the driver. The driver writes their names and the
   number of the batch into the ledger, unless that has the batch already. This decides the batch.
3. The driver sends ASTERIAS.APPLY for each chunk, which runs and empties it in one transaction.
4. The driver takes the names out of the ledger, and deletes the chunks.

A driver that finds names in the ledger finishes those first. The chunks of failed attempts expire.
"""
import json
import uuid
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .connection import Access, AsteriasError, Command, Connection, encode
from .reading import partitions_of

Stage = tuple[str, int]  # the name of an attempt, and the number of its chunks

CHUNK_COMMANDS = 1000
CHUNK_BYTES = 512 * 1024
CHUNK_SECONDS = 7 * 24 * 3600
PUBLISHERS = 8
HAS_CHANGED = "does not hold the expected value"


def chunks_of(stage: Stage) -> list[str]:
    return [f"{stage[0]}:{index}" for index in range(stage[1])]


def stage_rows(connection: Connection, prefix: str, rows: Iterable[list[Command]]) -> Stage:
    """The commands of one row stay in one chunk."""
    name, count = f"{prefix}rows:{uuid.uuid4().hex}", 0
    chunk, commands = bytearray(), 0

    def store() -> None:
        nonlocal count, commands
        # With NX, a late copy of this command cannot fill a chunk that has been applied.
        command: Command = ("SET", f"{name}:{count}", bytes(chunk), "NX", "EX", CHUNK_SECONDS)
        (reply,) = connection.pipeline([command])
        if isinstance(reply, AsteriasError):
            raise AsteriasError(
                f"rows cannot be staged in {name}: {reply}. The option stagingPrefix chooses "
                "other keys for them"
            )
        chunk.clear()
        count, commands = count + 1, 0

    try:
        for row in rows:
            text = b"".join(map(encode, row))
            if chunk and (commands >= CHUNK_COMMANDS or len(chunk) + len(text) > CHUNK_BYTES):
                store()
            chunk += text
            commands += len(row)
        if chunk:
            store()
    except Exception:
        discard(connection, [(name, count)])
        raise
    return name, count


def discard(connection: Connection, stages: Iterable[Stage]) -> None:
    keys = [key for stage in stages for key in chunks_of(stage)]
    for first in range(0, len(keys), 100):
        connection.pipeline([("DEL", key) for key in keys[first : first + 100]])


def apply_stages(access: Access, stages: Iterable[Stage], target: str) -> None:
    """The chunks of one task take effect in their order."""

    def apply(stage: Stage) -> None:
        with Connection(access) as connection:
            for key in chunks_of(stage):
                # Once a keyspace is dropped, keys with its prefix belong to `default`.
                if target.endswith(":"):
                    partitions_of(connection, target[:-1])
                reply = connection.pipeline([("ASTERIAS.APPLY", key, target)])[0]
                if HAS_CHANGED in str(reply):  # another attempt has just applied it
                    reply = connection.pipeline([("ASTERIAS.APPLY", key, target)])[0]
                if isinstance(reply, AsteriasError):
                    raise AsteriasError(f"the rows in {key} cannot be written: {reply}")

    with ThreadPoolExecutor(PUBLISHERS) as pool:
        list(pool.map(apply, stages))


def publish_unnamed(connection: Connection, stages: list[Stage], target: str) -> None:
    """Without a ledger, no later run can finish the write."""
    try:
        apply_stages(connection.access, stages, target)
    except AsteriasError as error:
        raise AsteriasError(
            f"{error}. A part of the rows may be written, and another run writes them again. "
            "With the option writeId, the next run writes only the rest"
        ) from None
    discard(connection, stages)


class Ledger:
    """A string with the last batch that was decided for one query, and its unfinished stages."""

    def __init__(self, connection: Connection, prefix: str, name: str) -> None:
        self.connection = connection
        self.key = f"{prefix}ledger:{name}"

    def read(self) -> tuple[bytes, dict[str, Any]]:
        text = self.connection.call("GET", self.key) or b""
        return text, json.loads(text) if text else {"batch": -1, "stages": [], "target": ""}

    def replace(self, old: bytes, state: dict[str, Any]) -> None:
        """Does nothing if the ledger has changed. No two versions of it are equal."""
        text = json.dumps(state | {"version": uuid.uuid4().hex})
        steps: list[Command] = [("ASTERIAS.EXPECT", self.key, old), ("SET", self.key, text)]
        for reply in self.connection.pipeline([("MULTI",), *steps, ("EXEC",)]):
            if isinstance(reply, AsteriasError) and HAS_CHANGED not in str(reply):
                raise AsteriasError(f"{self.key} cannot be written: {reply}")

    def publish(self, batch: int, stages: list[Stage], target: str) -> None:
        while True:
            old, state = self.read()
            if state["stages"]:
                self.finish(old, state)
            elif state["batch"] < batch:
                self.replace(old, {"batch": batch, "stages": stages, "target": target})
            else:
                discard(self.connection, stages)
                if state["target"] != target:
                    raise AsteriasError(
                        f"{self.key} has batch {state['batch']} for another keyspace or topic, so "
                        "these rows are not written. Give each write its own writeId, and each "
                        "stream its own checkpoint"
                    )
                return

    def finish(self, old: bytes, state: dict[str, Any]) -> None:
        try:
            apply_stages(self.connection.access, state["stages"], state["target"])
        except AsteriasError as error:
            if self.read()[0] != old:
                return
            raise AsteriasError(
                f"{error}. A part of batch {state['batch']} may be written, and the next run "
                f"writes the rest. To write the whole batch again instead, delete {self.key}"
            ) from None
        self.replace(old, state | {"stages": []})
        if self.read()[1]["stages"] != state["stages"]:
            discard(self.connection, state["stages"])

    def abandon(self, stages: list[Stage]) -> None:
        """A decision may still be on its way. It fails once the ledger has another version."""
        old, state = self.read()
        self.replace(old, state)
        decided = {name for name, _ in self.read()[1]["stages"]}
        discard(self.connection, [stage for stage in stages if stage[0] not in decided])
