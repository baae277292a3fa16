"""A plugin of pytest that keeps the temporary files of most tests in memory.

Syncs to a disk take a third of the processor time of a busy cluster, and wait for the compiler's
writes. Tests about disks and long checks keep the usual $TMPDIR, and all tests do if it is set.
"""
import fnmatch
import os
import tempfile

import pytest

MEMORY = "/dev/shm"
FREE_BYTES_MIN = 8 << 30  # containers often offer only 64 MiB
ON_DISK = ["tests/faults/*", "tests/cluster/test_released_keys.py*"]
ON_DISK += ["*/test_large_collections.py*"]  # the engine reads tables on tmpfs by another path
CHOSEN_BY_USER = "TMPDIR" in os.environ


def memory_is_usable() -> bool:
    if not os.access(MEMORY, os.W_OK):
        return False
    space = os.statvfs(MEMORY)
    # Some tests compile a library into their directory, and load it.
    return space.f_bavail * space.f_frsize >= FREE_BYTES_MIN and not space.f_flag & os.ST_NOEXEC


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if CHOSEN_BY_USER:
        return
    os.environ.pop("TMPDIR", None)
    on_disk = any(fnmatch.fnmatch(item.nodeid, one) for one in ON_DISK)
    if memory_is_usable() and not on_disk and not item.get_closest_marker("soak"):
        os.environ["TMPDIR"] = MEMORY
    tempfile.tempdir = None  # tempfile reads $TMPDIR again
