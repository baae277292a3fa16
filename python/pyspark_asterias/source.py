"""The classes that Spark calls. The driver plans and commits, and only tasks see rows."""
from collections.abc import Iterator, Sequence
from typing import Any

import pyarrow
from pyspark import TaskContext
from pyspark.sql.datasource import (
    DataSource,
    DataSourceArrowWriter,
    DataSourceReader,
    DataSourceStreamArrowWriter,
    DataSourceStreamReader,
    InputPartition,
    WriterCommitMessage,
)
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import StructType

from .connection import AsteriasError, Connection
from .options import READING, WRITING, Options
from .reading import (
    IS_INITIAL,
    Offsets,
    bounds,
    change_of,
    keyspace_rows,
    offsets_at,
    partitions_of,
    prefix_of,
    ranges,
    topic_of_changes,
    topic_records,
)
from .rows import KeyspaceTarget, TopicTarget
from .staging import Ledger, Stage, discard, publish_unnamed, stage_rows

KEYSPACE_SCHEMA = "key string, value string"
TOPIC_SCHEMA = (
    "key string, value string, partition int, offset long, timestamp timestamp, "
    "headers array<struct<key: string, value: binary>>"
)


def column_of(field: Any, values: Sequence[Any], stored: Any = None) -> Any:
    """Converts values of the type `stored`, or bytes, into the type that the schema asks for."""
    column = pyarrow.array(values, stored or pyarrow.binary())
    try:
        if not stored and not pyarrow.types.is_binary(field.type):
            column = column.cast(pyarrow.string())
        return column.cast(field.type)
    except pyarrow.ArrowException as error:
        raise AsteriasError(
            f"the column {field.name} cannot be read as {field.type}: {error}. "
            f'Read it as it is stored, with "{field.name} binary" in .schema()'
        ) from None


def record_column(field: Any, records: list[dict[str, Any]]) -> Any:
    if field.name == "timestamp":
        times = [record["time_ms"] for record in records]
        return column_of(field, times, pyarrow.timestamp("ms", "UTC"))
    values = [record[field.name] for record in records]
    if field.name == "headers":
        return pyarrow.array([list(zip(all[::2], all[1::2])) for all in values], field.type)
    return column_of(field, values, None if field.name in ("key", "value") else pyarrow.int64())


class KeyspaceReader(DataSourceReader):
    def __init__(self, options: Options, schema: StructType) -> None:
        options.allow(["prefix"])
        self.access, self.schema = options.access(), schema
        self.keyspace, self.prefix = options.keyspace, options.text("prefix")

    def partitions(self) -> list[InputPartition]:
        with Connection(self.access) as connection:
            return [InputPartition(number) for number in partitions_of(connection, self.keyspace)]

    def read(self, partition: InputPartition) -> Iterator[Any]:
        schema = to_arrow_schema(self.schema)
        names = [name for name in schema.names if name != "key"]
        with Connection(self.access) as connection:
            pages = keyspace_rows(connection, self.keyspace, partition.value, self.prefix, names)
            for page in filter(None, pages):
                values = dict(zip(["key", *names], zip(*page)))
                columns = [column_of(field, values[field.name]) for field in schema]
                yield pyarrow.record_batch(columns, schema=schema)


class TopicParts:
    """The tasks of a batch and those of a stream read alike."""

    def __init__(self, options: Options, schema: StructType) -> None:
        options.allow([name for name in READING if name != "prefix"])
        self.access, self.schema, self.topic = options.access(), schema, options.topic
        self.position = options.text("startingOffsets", "earliest")
        self.may_skip = not options.flag("failOnDataLoss", True)
        for name in schema.names:
            if name not in TopicTarget.COLUMNS:
                raise AsteriasError(f"a record has no column {name}, only: {TOPIC_SCHEMA}")

    def between(self, start: Offsets, end: Offsets) -> list[InputPartition]:
        parts = ranges(self.topic, start, end) or [("0", 0, 0)]
        return [InputPartition(part) for part in parts]

    def pages(self, partition: InputPartition) -> Iterator[list[dict[str, Any]]]:
        with Connection(self.access) as connection:
            yield from topic_records(connection, self.topic, partition.value, self.may_skip)

    def read(self, partition: InputPartition) -> Iterator[Any]:
        schema = to_arrow_schema(self.schema)
        for page in filter(None, self.pages(partition)):
            yield pyarrow.record_batch([record_column(one, page) for one in schema], schema=schema)


class TopicReader(TopicParts, DataSourceReader):
    def partitions(self) -> list[InputPartition]:
        with Connection(self.access) as connection:
            start = offsets_at(connection, self.topic, self.position)
            return self.between(start | {IS_INITIAL: 1}, bounds(connection, self.topic, "stable"))


class TopicStream(TopicParts, DataSourceStreamReader):
    initial: Offsets | None = None

    def initialOffset(self) -> Offsets:
        if self.initial is None:
            with Connection(self.access) as connection:
                self.initial = offsets_at(connection, self.topic, self.position) | {IS_INITIAL: 1}
        return self.initial

    def latestOffset(self) -> Offsets:
        with Connection(self.access) as connection:
            return bounds(connection, self.topic, "stable")

    def partitions(self, start: Offsets, end: Offsets) -> list[InputPartition]:
        return self.between(start, end)


class KeyspaceStream(TopicStream):
    """The changes of a keyspace's strings. A deleted key has a null value."""

    def __init__(self, options: Options, schema: StructType) -> None:
        super().__init__(options, schema)
        self.own = len(prefix_of(options.keyspace))
        with Connection(self.access) as connection:
            self.topic = topic_of_changes(connection, options.keyspace)

    def pages(self, partition: InputPartition) -> Iterator[list[dict[str, Any]]]:
        for page in super().pages(partition):
            yield [row for record in page for row in change_of(record, self.own, self.may_skip)]


class Writer:
    def __init__(self, options: Options, schema: StructType, overwrite: bool) -> None:
        options.allow(WRITING)
        if overwrite:
            raise AsteriasError(
                "the modes overwrite and complete are not supported; use append, which replaces "
                "single keys, or write into a new keyspace"
            )
        self.access, self.columns = options.access(), schema.names
        self.keyspace, self.topic = options.keyspace, options.topic
        self.trace = options.trace()
        self.staging = options.text("stagingPrefix", "spark:")
        self.target = self.topic or prefix_of(self.keyspace).decode()

    def write(self, iterator: Iterator[Any]) -> WriterCommitMessage:
        with Connection(self.access) as connection:
            target: TopicTarget | KeyspaceTarget
            if self.topic:
                target = TopicTarget(connection, self.topic, self.columns, self.trace)
            else:
                target = KeyspaceTarget(connection, self.keyspace, self.columns)
            rows = (target.commands(row) for batch in iterator for row in batch.to_pylist())
            # Spark pickles the message by the name of its class, which must therefore be its own.
            message = WriterCommitMessage()
            message.stage = stage_rows(connection, self.staging, rows)
            message.query = TaskContext.get().getLocalProperty("sql.streaming.queryId")
            return message

    def end(self, name: str, messages: list[Any], batch: int | None) -> None:
        """Publishes the batch, or abandons it if it has no number."""
        stages: list[Stage] = [one.stage for one in messages if one and one.stage[1] > 0]
        if not stages and batch is None:
            return
        with Connection(self.access) as connection:
            if not name and batch is None:
                discard(connection, stages)
            elif not name:
                publish_unnamed(connection, stages, self.target)
            elif batch is None:
                Ledger(connection, self.staging, name).abandon(stages)
            else:
                Ledger(connection, self.staging, name).publish(batch, stages, self.target)


class BatchWriter(Writer, DataSourceArrowWriter):
    """Only a write with a name has a ledger. Inside foreachBatch, the name includes the query's."""

    def __init__(self, options: Options, schema: StructType, overwrite: bool) -> None:
        super().__init__(options, schema, overwrite)
        self.name, self.batch = options.text("writeId"), options.text("batchId")
        if self.batch and not (self.name and self.batch.isdecimal()):
            raise AsteriasError("the option batchId is a number, and needs the option writeId")

    def name_in(self, messages: list[Any]) -> str:
        query = next((one.query for one in messages if one), None)
        return f"{query}:{self.name}" if query and self.name else self.name

    def commit(self, messages: list[Any]) -> None:
        if self.name_in(messages) != self.name and not self.batch:
            raise AsteriasError("inside foreachBatch, the option writeId needs the option batchId")
        self.end(self.name_in(messages), messages, int(self.batch or 0))

    def abort(self, messages: list[Any]) -> None:
        self.end(self.name_in(messages), messages, None)


class StreamWriter(Writer, DataSourceStreamArrowWriter):
    """The ledger has the name of the query's ID, which lasts as long as its checkpoint."""

    def __init__(self, options: Options, schema: StructType, overwrite: bool) -> None:
        super().__init__(options, schema, overwrite)
        options.allow(["stagingPrefix", "traceparent", "tracestate"])

    def commit(self, messages: list[Any], batchId: int) -> None:
        if messages:
            if not messages[0].query:
                raise AsteriasError("this version of Spark does not pass the query ID to its tasks")
            self.end(messages[0].query, messages, batchId)

    def abort(self, messages: list[Any], batchId: int) -> None:
        for message in [one for one in messages if one][:1]:
            self.end(message.query, messages, None)


class AsteriasSource(DataSource):
    @classmethod
    def name(cls) -> str:
        return "asterias"

    def schema(self) -> str:
        return TOPIC_SCHEMA if Options(self.options).topic else KEYSPACE_SCHEMA

    def reader(self, schema: StructType) -> DataSourceReader:
        options = Options(self.options)
        return (TopicReader if options.topic else KeyspaceReader)(options, schema)

    def streamReader(self, schema: StructType) -> DataSourceStreamReader:
        options = Options(self.options)
        return (TopicStream if options.topic else KeyspaceStream)(options, schema)

    def writer(self, schema: StructType, overwrite: bool) -> BatchWriter:
        return BatchWriter(Options(self.options), schema, overwrite)

    def streamWriter(self, schema: StructType, overwrite: bool) -> StreamWriter:
        return StreamWriter(Options(self.options), schema, overwrite)
