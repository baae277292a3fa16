"""A job that prints the number of records in the topic `counted`."""
from pyspark.sql import SparkSession

spark = SparkSession.builder.config("spark.ui.enabled", "false").getOrCreate()
print("records:", spark.read.format("asterias").option("topic", "counted").load().count())
