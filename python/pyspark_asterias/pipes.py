"""Runs a mapper, combiner or reducer over lines of bytes, as Hadoop Streaming does."""
import collections
import contextlib
import os
import signal
import subprocess
import threading
from collections.abc import Iterable, Iterator

from .connection import AsteriasError

LAST_LINES = 10


def line_of(key: bytes | None, value: bytes) -> bytes:
    """A key or a record as one line."""
    blanks = bytes.maketrans(b"\r\n", b"  ")
    return (key or b"").translate(blanks).replace(b"\t", b" ") + b"\t" + value.translate(blanks)


def order_of(line: bytes) -> tuple[bytes, bytes]:
    return line.partition(b"\t")[0], line


def piped(
    command: str, lines: Iterable[bytes], environment: dict[str, str], what: str
) -> Iterator[bytes]:
    """`what` names the program and its input in an error. An empty command passes the lines on."""
    if not command:
        yield from lines
        return
    pipe = subprocess.PIPE
    child = subprocess.Popen(
        ["/bin/sh", "-c", command],
        stdin=pipe,
        stdout=pipe,
        stderr=pipe,
        env=os.environ | environment,
        start_new_session=True,
    )
    assert child.stdin and child.stdout and child.stderr
    source, output, errors = child.stdin, child.stdout, child.stderr
    last: collections.deque[bytes] = collections.deque(maxlen=LAST_LINES)
    failures: list[BaseException] = []

    def feed() -> None:
        try:
            for line in lines:
                try:
                    source.write(line + b"\n")
                except BrokenPipeError:  # a program such as head need not read all
                    break
        except BaseException as failure:
            failures.append(failure)
        with contextlib.suppress(BrokenPipeError):
            source.close()

    def keep_errors() -> None:
        last.extend(iter(lambda: errors.readline(1000), b""))

    threads = [threading.Thread(target=step, daemon=True) for step in (feed, keep_errors)]
    for thread in threads:
        thread.start()
    try:
        for line in output:
            yield line.removesuffix(b"\n")
    except BaseException:
        os.killpg(child.pid, signal.SIGKILL)
        raise
    finally:
        code = child.wait()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]
    if code != 0:
        tail = b"".join(last).decode(errors="replace").rstrip()
        raise AsteriasError(f"{what} has ended with exit code {code}. Its last lines:\n{tail}")
