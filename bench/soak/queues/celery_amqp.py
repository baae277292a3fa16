"""A Celery application with an AMQP broker. Celery takes the addresses from CELERY_BROKER_URL and
CELERY_RESULT_BACKEND. See ../test_celery.py."""
import time

import celery  # type: ignore

app = celery.Celery("jobs")
# Celery needs these settings with any broker, if no task may be lost.
app.conf.update(
    task_acks_late=True,
    broker_transport_options={"confirm_publish": True},
    task_publish_retry_policy={"max_retries": None},
)


@app.task(name="square", bind=True)
def square(task: celery.Task, number: int, retries: int) -> dict[str, float]:
    if task.request.retries < retries:
        raise task.retry(countdown=0.2)
    return {"square": number * number, "retries": task.request.retries, "time": time.time()}
