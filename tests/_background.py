"""Processes and threads that run beside a test, and end with a `with` block."""
import concurrent.futures
import contextlib
import itertools
import subprocess
import threading


class Child(subprocess.Popen):
    """A process that is killed at the end of the block."""

    def __exit__(self, *error):
        self.kill()
        super().__exit__(*error)


@contextlib.contextmanager
def beside(*tasks):
    """Runs each task(stop) in a thread, and yields the futures. The end of the block sets the event
    `stop`, waits for the tasks, and raises their errors."""
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(tasks)) as pool:
        futures = [pool.submit(task, stop) for task in tasks]
        try:
            yield futures
        finally:
            stop.set()
    for future in futures:
        future.result()


def counts_until(stop):
    """Yields 0, 1, 2 and so on, until the event is set."""
    return itertools.takewhile(lambda _: not stop.is_set(), itertools.count())
