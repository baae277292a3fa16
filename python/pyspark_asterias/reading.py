"""The driver divides a keyspace or a topic into parts, and each task reads the pages of one."""
import base64
import json
from collections.abc import Iterator
from typing import Any

from .connection import AsteriasError, Connection, fields, is_error

Offsets = dict[str, int]  # by partition, in the form that Spark writes into its checkpoint
IS_INITIAL = "initial"  # marks offsets that no checkpoint has recorded
PAGE_RECORDS = 1000


def prefix_of(keyspace: str) -> bytes:
    return b"" if keyspace == "default" else keyspace.encode() + b":"


def partitions_of(connection: Connection, keyspace: str) -> list[int]:
    """A node learns of a new keyspace a moment after its creation, so all of them are asked."""
    for _ in connection.access.addresses:
        (reply,) = connection.pipeline([("ASTERIAS.KEYS", keyspace)])
        if isinstance(reply, list):
            return reply
        connection.close()
        connection.turn += 1
    raise AsteriasError(f"the keyspace {keyspace}: {reply}")


def key_pages(
    connection: Connection, keyspace: str, partition: int, prefix: bytes
) -> Iterator[list[bytes]]:
    place = b""
    while place is not None:
        place, keys = connection.call("ASTERIAS.KEYS", keyspace, partition, prefix, place)
        if keys:
            yield keys


def strings_of(connection: Connection, keys: list[bytes]) -> Iterator[list[tuple[bytes, ...]]]:
    """Yields pages of (key, value), without the keys that hold no string."""
    (values,) = connection.pipeline([("MGET", *keys)])
    if isinstance(values, list):
        yield [pair for pair in zip(keys, values) if pair[1] is not None]
    elif "reply-bytes-max" in str(values) and len(keys) > 1:
        yield from strings_of(connection, keys[: len(keys) // 2])
        yield from strings_of(connection, keys[len(keys) // 2 :])
    else:
        raise values


def hashes_of(connection: Connection, keys: list[bytes], names: list[str]) -> list[tuple[Any, ...]]:
    """Returns (key, value of each field), without the keys that have none of the fields."""
    rows = []
    for key, reply in zip(keys, connection.pipeline([("HMGET", key, *names) for key in keys])):
        if is_error(reply, "WRONGTYPE"):
            continue
        if isinstance(reply, AsteriasError):
            raise reply
        if any(value is not None for value in reply):
            rows.append((key, *reply))
    return rows


def keyspace_rows(
    connection: Connection, keyspace: str, partition: int, prefix: str, columns: list[str]
) -> Iterator[list[tuple[Any, ...]]]:
    """Yields pages of (key without the keyspace, *columns). `value` alone means strings."""
    own = prefix_of(keyspace)
    for keys in key_pages(connection, keyspace, partition, own + prefix.encode()):
        pages: Any
        if not columns:
            pages = [[(key,) for key in keys]]
        elif columns == ["value"]:
            pages = strings_of(connection, keys)
        else:
            pages = [hashes_of(connection, keys, columns)]
        for page in pages:
            yield [(row[0][len(own) :], *row[1:]) for row in page]


def topic_of_changes(connection: Connection, keyspace: str) -> str:
    """The name of the one topic that keeps the changes of the keyspace."""
    found: list[str] = []
    after: tuple[str, ...] = ()
    while page := [fields(one) for one in connection.call("TOPIC.LIST", "COUNT", 1000, *after)]:
        found += [one["name"].decode() for one in page if one["keyspace"] == keyspace.encode()]
        after = ("AFTER", page[-1]["name"].decode())
    if len(found) > 1:
        raise AsteriasError(f"{' and '.join(found)} keep the changes of {keyspace}; name one topic")
    if not found:
        raise AsteriasError(
            f"a stream of the keyspace {keyspace} needs a topic that keeps its changes: "
            f"asterias topic create {keyspace}-changes --from-keyspace {keyspace}"
        )
    return found[0]


def change_of(record: dict[str, Any], own: int, may_skip: bool) -> list[dict[str, Any]]:
    """Gives a record of such a topic the value of its key, or null if that holds no string now.
    `own` is the length of the keyspace's prefix."""
    event = json.loads(record["value"])
    value = event.get("value")
    if event["event"] not in ("put", "delete"):
        lost = f"an event {event['event']}, which does not name the keys that have changed"
    elif event["event"] == "put" and event["type"] == "string" and value is None:
        lost = f"no value for {record['key']!r}, because that is longer than 4 KiB"
    else:
        if value is not None:
            value = value.encode() if isinstance(value, str) else base64.b64decode(value["base64"])
        return [record | {"key": record["key"][own:], "value": value}]
    if may_skip:
        return []
    raise AsteriasError(f"the changes have {lost}; failOnDataLoss=false skips it")


def bounds(connection: Connection, topic: str, which: str) -> Offsets:
    """`which` is first, or stable for the end before any open transaction."""
    logs = map(fields, fields(connection.call("TOPIC.INFO", topic))["logs"])
    return {str(log["partition"]): log[which] for log in logs}


def read_page(connection: Connection, topic: str, partition: str, place: str, count: int) -> Any:
    words = ("TOPIC.READ", topic, "FROM", place, "PARTITION", partition, "COUNT", count)
    (reply,) = connection.pipeline([words])
    if isinstance(reply, AsteriasError):
        raise reply
    page = fields(reply)
    return int(page["cursor"].partition(b":")[2]), page["records"]


def offsets_at(connection: Connection, topic: str, position: str) -> Offsets:
    """`position` is one of TOPIC.READ, such as earliest, -10 or @1800000000000."""
    if position.lower() == "latest":
        return bounds(connection, topic, "stable")
    offsets = bounds(connection, topic, "first")
    for partition in offsets if position.lower() != "earliest" else ():
        cursor, records = read_page(connection, topic, partition, position, 1)
        offsets[partition] = fields(records[0])["offset"] if records else cursor
    return offsets


def ranges(topic: str, start: Offsets, end: Offsets) -> list[tuple[str, int, int]]:
    """Returns (partition, first offset, end) for the partitions that have something between."""
    for partition, offset in start.items() if IS_INITIAL not in start else ():
        if end.get(partition, -1) < offset:
            raise AsteriasError(
                f"partition {partition} of {topic} ends before the offset {offset} that was read "
                "earlier, so the topic was restored or recreated; use a new checkpoint"
            )
    return [(one, start.get(one, 0), last) for one, last in end.items() if start.get(one, 0) < last]


def topic_records(
    connection: Connection, topic: str, part: tuple[str, int, int], may_skip: bool = False
) -> Iterator[list[dict[str, Any]]]:
    """Yields pages of the records of a range. `may_skip` passes over records that are deleted."""
    partition, offset, end = part
    while offset < end:
        count = min(end - offset, PAGE_RECORDS)
        try:
            cursor, page = read_page(connection, topic, partition, f"{partition}:{offset}", count)
        except AsteriasError as error:
            if not is_error(error, "COMPACTED"):
                raise
            if not may_skip:
                raise AsteriasError(f"{error}; failOnDataLoss=false skips them") from None
            cursor, page = bounds(connection, topic, "first")[partition], []
        if cursor <= offset:
            raise AsteriasError(f"partition {partition} of {topic} ends at {offset}, before {end}")
        yield [record for record in map(fields, page) if record["offset"] < end]
        offset = cursor
