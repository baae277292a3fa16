"""The job of `asterias mapreduce --engine spark`. Its argument is a file with the description."""
import itertools
import json
import re
import sys
import threading
import uuid
import zlib
from collections.abc import Iterator
from typing import Any

from pyspark import TaskContext
from pyspark.shuffle import ExternalSorter
from pyspark.sql import SparkSession, functions

import pyspark_asterias
from pyspark_asterias.connection import AsteriasError
from pyspark_asterias.pipes import line_of, order_of, piped

Job = dict[str, Any]
SORT_MEBIBYTES = 256
PROGRESS_SECONDS = 5
FAILED, REFUSED = 1, 5


def rows_of(spark: SparkSession, location: str) -> Any:
    """An RDD of ((the name of the input, where this part of it begins), a line)."""
    kind, _, name = location.partition(":")
    if kind == "files":
        path = "/" + re.sub(r"([\\*?\[\]{}])", r"\\\1", name)
        text = spark.read.text(path, recursiveFileLookup=True)
        place = functions.input_file_name(), functions.expr("input_file_block_start()")
        rows = text.select(*place, text.value.cast("binary")).rdd
        return rows.map(lambda row: (("files:" + row[0].split("/", 3)[3], row[1]), bytes(row[2])))
    pairs = spark.read.format("asterias").schema("key binary, value binary").option(kind, name)
    own = b"" if kind == "topic" or name == "default" else name.encode() + b":"
    rows = pairs.load().where("value is not null").rdd
    return rows.map(lambda row: ((location, 0), line_of(own + bytes(row[0] or b""), bytes(row[1]))))


def variables_of(job: Job, is_map: bool) -> dict[str, str]:
    task = str(TaskContext.get().partitionId())
    own = {"mapreduce_task_partition": task, "mapreduce_task_ismap": str(is_map).lower()}
    return job["environment"] | own | {"mapreduce_job_reduces": str(job["reducers"])}


def mapped(job: Job, rows: Iterator[tuple[tuple[str, int], bytes]]) -> Iterator[bytes]:
    for (name, start), group in itertools.groupby(rows, lambda row: row[0]):
        variables = variables_of(job, True) | {"mapreduce_map_input_file": name}
        variables["mapreduce_map_input_start"] = str(start)
        lines = piped(job["mapper"], (row[1] for row in group), variables, f"the mapper of {name}")
        if job["combiner"] and job["reducers"] != 0:
            ordered = ExternalSorter(SORT_MEBIBYTES).sorted(lines, key=order_of)
            lines = piped(job["combiner"], ordered, variables, f"the combiner of {name}")
        yield from lines


def reduced(job: Job, number: int, pairs: Iterator[tuple[bytes, None]]) -> Iterator[bytes]:
    lines = (line for line, _ in pairs)
    return piped(job["reducer"], lines, variables_of(job, False), f"the reducer of part {number}")


def results(spark: SparkSession, job: Job) -> Any:
    if job["reducers"] is None:
        job["reducers"] = spark.sparkContext.defaultParallelism
    # Spark would cut files so that each core has work, but not below the cost of opening one.
    for setting in ("maxPartitionBytes", "openCostInBytes"):
        spark.conf.set(f"spark.sql.files.{setting}", job["split_bytes"])
    inputs = spark.sparkContext.union([rows_of(spark, location) for location in job["inputs"]])
    lines = inputs.mapPartitions(lambda rows: mapped(job, rows))
    if job["reducers"] == 0:
        return lines
    ordered = lines.map(lambda line: (line, None)).repartitionAndSortWithinPartitions(
        job["reducers"], lambda line: zlib.crc32(order_of(line)[0]), keyfunc=order_of
    )
    return ordered.mapPartitionsWithIndex(lambda number, pairs: reduced(job, number, pairs))


def show_progress(spark: SparkSession, done: threading.Event) -> None:
    tracker = spark.sparkContext.statusTracker()
    while not done.wait(PROGRESS_SECONDS):
        for number in tracker.getActiveStageIds():
            if stage := tracker.getStageInfo(number):
                tasks = f"{stage.numCompletedTasks} of {stage.numTasks}"
                print(f"mapreduce: stage {number + 1}, {tasks} tasks", file=sys.stderr)


def write_whole(spark: SparkSession, job: Job) -> None:
    """The parts are written beside the output, and one rename makes all of them appear."""
    hadoop = spark._jvm.org.apache.hadoop.fs
    output = hadoop.Path("/" + job["output"].rstrip("/"))
    files = output.getFileSystem(spark._jsc.hadoopConfiguration())
    if not files.getScheme().endswith("webhdfs"):
        raise AsteriasError(
            "Spark reaches the files at the S3 port; start the nodes with --s3-port"
        )
    if files.exists(output):
        raise AsteriasError(f"the output files:{job['output']} exists; remove it, or name another")
    draft = hadoop.Path(output.getParent(), f"_temporary-{uuid.uuid4().hex}")
    try:
        lines = spark.createDataFrame(results(spark, job).map(lambda line: (line,)), "line binary")
        lines.select(lines.line.cast("string")).write.text(draft.toString())
        for part in files.globStatus(hadoop.Path(draft, "part-*")):
            name = "-".join(part.getPath().getName().split("-")[:2])
            if not files.rename(part.getPath(), hadoop.Path(draft, name)):
                raise AsteriasError(f"{name} was deleted while the job ran")
        options = spark.sparkContext._gateway.new_array(getattr(hadoop, "Options$Rename"), 1)
        options[0] = getattr(hadoop, "Options$Rename").NONE
        files.rename(draft, output, options)
    finally:
        files.delete(draft, True)


def main(path: str) -> int:
    with open(path, encoding="utf-8") as description:
        job = json.load(description)
    pyspark_asterias.DefaultSource  # from now on, the package travels with the tasks
    spark = SparkSession.builder.getOrCreate()
    spark.sparkContext.setLogLevel("OFF")
    done = threading.Event()
    if not job["quiet"]:
        threading.Thread(target=show_progress, args=(spark, done), daemon=True).start()
    try:
        write_whole(spark, job)
        return 0
    except Exception as error:
        ours = re.search(r"AsteriasError: (.*?)(\n\s*\tat |\n\n|\Z)", str(error), re.DOTALL)
        text = ours[1] if ours else str(error).partition("\n\tat ")[0]
        print(f"asterias mapreduce: {text}", file=sys.stderr)
        return REFUSED if isinstance(error, AsteriasError) else FAILED
    finally:
        done.set()
        spark.stop()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
