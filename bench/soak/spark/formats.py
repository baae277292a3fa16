"""A job that writes and reads keyspaces, topics and Parquet, in batches and as streams."""
import datetime
from collections.abc import Callable
from typing import Any

from pyspark.sql import SparkSession

spark = SparkSession.builder.getOrCreate()
assert spark.conf.get("spark.authenticate") == "true"
COUNT = 3000


def read(schema: str = "", **options: str) -> Any:
    reader = spark.read.format("asterias").options(**options)
    return (reader.schema(schema) if schema else reader).load()


def write(rows: Any, **options: str) -> None:
    rows.write.format("asterias").mode("append").options(**options).save()


def fails(action: Callable[[], object], words: str) -> None:
    try:
        action()
    except Exception as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"no error with: {words}")


numbers = spark.range(COUNT, numPartitions=2)
pairs = numbers.selectExpr("string(id) as key", "string(id * id) as value")
wanted = sorted((str(i), str(i * i)) for i in range(COUNT))
write(pairs, keyspace="squares")
squares = read(keyspace="squares")
assert squares.rdd.getNumPartitions() == 2
assert sorted(map(tuple, squares.collect())) == wanted
typed = spark.sql("select 'h' as key, 7L as n, true as b, timestamp '2026-03-01 12:00:00' as t")
write(typed, keyspace="squares")
hashes = read("key string, n long, b boolean, t timestamp", keyspace="squares")
assert hashes.collect() == typed.collect()
print("ok keyspaces")

squares.write.parquet("/data/squares")
assert sorted(map(tuple, spark.read.parquet("/data/squares").collect())) == wanted
print("ok Parquet")

for _ in range(2):
    write(pairs, topic="in", writeId="once")
records = read(topic="in").collect()
assert sorted((one.key, one.value) for one in records) == wanted
assert records[0].timestamp > datetime.datetime(2020, 1, 1) and records[0].headers == []
print("ok topics")


def copy(checkpoint: str, **source: str) -> None:
    stream = spark.readStream.format("asterias").options(**source).load()
    sink = stream.writeStream.format("asterias").option("topic", checkpoint)
    sink = sink.option("checkpointLocation", f"/checkpoints/{checkpoint}")
    sink.trigger(once=True).start().awaitTermination()


# Without its mark of the commit, Spark runs the batch again.
copy("out", topic="in")
hadoop = spark._jvm.org.apache.hadoop.fs
files = hadoop.FileSystem.get(spark._jsc.hadoopConfiguration())
assert files.delete(hadoop.Path("/checkpoints/out/commits/0"), False)
copy("out", topic="in")
assert sorted((one.key, one.value) for one in read(topic="out").collect()) == wanted
copy("changed", keyspace="live")
changes = [(one.key, one.value) for one in read(topic="changed").collect()]
assert changes == [("a", "1"), ("a", None)]
print("ok streams")

spark.sparkContext.setLogLevel("OFF")
broken = numbers.selectExpr("if(id = 2999, null, concat('new', id)) as key", "'x' as value")
fails(lambda: write(broken, keyspace="squares"), "null in the column key")
assert read(keyspace="squares", prefix="new").count() == 0
fails(lambda: read(keyspace="missing").count(), "no such keyspace")
print("ok errors")
