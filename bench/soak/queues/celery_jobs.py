"""The jobs of a Celery worker; run as a program, their producer. See ../test_job_queues.py."""
import os
import sys

import celery  # type: ignore
import redis  # type: ignore

URL = f"redis://127.0.0.1:{os.environ['QUEUE_PORT']}"
app = celery.Celery("jobs", broker=URL, backend=URL)
app.conf.task_acks_late = True


def count(number: int) -> int:
    with redis.Redis.from_url(URL) as client:
        return int(client.hincrby("runs:celery", str(number)))


task = app.task(name="count")(count)

if __name__ == "__main__":
    for line in sys.stdin:
        task.apply_async([int(line)], countdown=None if int(line) % 10 else 0.1)
        print(int(line), flush=True)
