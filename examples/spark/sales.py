"""Sums the shop's sales by the minute in which they were made, into the given keyspace.

A record of the topic `sales` has the price in cents as its value, and the time of the sale as its
time. A late record corrects its minute, unless the stream has seen a sale ten minutes newer.
"""
import sys

from pyspark.sql import DataFrame, SparkSession, functions

keyspace = sys.argv[1]
spark = SparkSession.builder.getOrCreate()

sales = spark.readStream.format("asterias").schema("value long, timestamp timestamp")
minute = functions.date_format("window.start", "yyyy-MM-dd'T'HH:mm")
minutes = (
    sales.option("topic", "sales")
    .load()
    .withWatermark("timestamp", "10 minutes")
    .groupBy(functions.window("timestamp", "1 minute"))
    .agg(functions.count("*").alias("sales"), functions.sum("value").alias("cents"))
    .select(minute.alias("key"), "sales", "cents")
)


def store(changed: DataFrame, batch: int) -> None:
    rows = changed.write.format("asterias").mode("append").option("keyspace", keyspace)
    rows.option("writeId", "minutes").option("batchId", batch).save()


stream = minutes.writeStream.outputMode("update").trigger(processingTime="1 second")
query = stream.foreachBatch(store).option("checkpointLocation", f"/checkpoints/{keyspace}").start()

# Once this run has caught up, readers that follow the key sales-view see its keyspace. A later
# restart must not take the view back from a newer run, so the write has a name.
query.processAllAvailable()
view = spark.createDataFrame([("sales-view", keyspace)], "key string, value string")
swap = view.write.format("asterias").mode("append").option("keyspace", "default")
swap.option("writeId", f"view-{keyspace}").save()
query.awaitTermination()
