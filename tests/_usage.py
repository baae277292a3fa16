"""What a process writes, and what a directory takes on the disk."""
import contextlib
import glob
import os
import pathlib
import re
import subprocess

MIB = 2**20


def written_bytes(pid: int) -> int:
    """The bytes that the process has handed to write calls. The kernel does not count `send`."""
    counters = pathlib.Path(f"/proc/{pid}/io").read_text()
    return int(re.findall(r"^wchar: (\d+)$", counters, re.M)[0])


def paths_in(directory: str | pathlib.Path, pattern: str) -> list[pathlib.Path]:
    """Unlike Path.glob(), this does not fail if a folder is deleted while it looks."""
    names = glob.glob(pattern, root_dir=directory, recursive=True, include_hidden=True)
    return sorted(pathlib.Path(directory, name) for name in names)


def allocated_bytes(directory: str | pathlib.Path) -> int:
    """Counts blocks and not sizes, because a file may have holes or reserved space."""
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):  # a node deletes files all the time
                total += 512 * pathlib.Path(parent, name).stat().st_blocks
    return total


def peak_memory_bytes(pid: int) -> int:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024


def is_sanitized(pid: int) -> bool:
    """Under a sanitizer, the memory of a process says nothing about the program."""
    search = ["grep", "-qaE", "__(asan|tsan)_init", f"/proc/{pid}/exe"]
    return subprocess.run(search, check=False).returncode == 0
