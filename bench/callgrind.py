"""Counts the instructions of a server with callgrind, however busy the machine is."""
import contextlib
import mmap
import pathlib
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from _cluster import preloadable

MILLISECOND = 10**6


class Callgrind:
    """Observes the process that is started with `prefix`. Its files lie in a new `folder`."""

    def __init__(self, folder: pathlib.Path) -> None:
        folder.mkdir()
        self.folder = folder
        self.pipes = f"--vgdb-prefix={folder}/vgdb"
        self.prefix = ["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", self.pipes]
        self.prefix += ["--separate-threads=yes", f"--callgrind-out-file={folder}/counts"]

    def tell(self, *words: str) -> None:
        subprocess.run(["vgdb", self.pipes, *words], check=True, capture_output=True)

    def count(self, work: Callable[[], None]) -> tuple[int, int]:
        """Returns the instructions of the event loop during `work`, and those of all threads."""
        self.tell("instrumentation", "on")
        self.tell("zero")
        work()
        self.tell("dump")
        of_loop = of_all = 0
        for path in list(self.folder.glob("counts.*-*")):
            profile = path.read_text(errors="replace")
            path.unlink()
            of_thread = sum(map(int, re.findall(r"^totals: (\d+)", profile, re.M)))
            of_all += of_thread
            of_loop += of_thread if re.search(r"epoll_p?wait", profile) else 0
        return of_loop, of_all


class HeldClock:
    """The monotonic clock of the node that is started with `prefix`."""

    def __init__(self, folder: pathlib.Path) -> None:
        control = folder / "clock"
        control.write_bytes(bytes(8))
        with control.open("r+b") as file:
            self.ceiling = memoryview(mmap.mmap(file.fileno(), 8)).cast("q")
        self.ceiling[0] = 2**63 - 1
        self.lock = threading.Lock()
        library = preloadable("held_clock", folder)
        self.prefix = ["env", f"LD_PRELOAD={library}", f"HELD_CLOCK={control}"]

    def advance(self, milliseconds: int) -> None:
        with self.lock:
            self.ceiling[0] += milliseconds * MILLISECOND

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        """The clock still creeps, because a command may wait for a short timer."""
        ended = threading.Event()

        def creep() -> None:
            while not ended.wait(0.5):
                self.advance(1)

        self.ceiling[0] = time.clock_gettime_ns(time.CLOCK_BOOTTIME) + 500 * MILLISECOND
        time.sleep(1)
        threading.Thread(target=creep, daemon=True).start()
        try:
            yield
        finally:
            ended.set()


def wait_until_idle(pid: int) -> None:
    quiet_looks = 0
    while quiet_looks < 10:
        time.sleep(0.02)
        states = (path.read_text() for path in pathlib.Path(f"/proc/{pid}/task").glob("*/status"))
        quiet_looks = 0 if any("(running)" in one for one in states) else quiet_looks + 1
