"""A disk that is slow, hangs, fails or is full, for one node: tests/disk_faults.c, preloaded,
and its control file."""
import errno
import mmap
import struct

from _cluster import preloadable

LAYOUT = struct.Struct("=9I")  # Control there


def build(directory):
    """The library, made in `directory`: its path."""
    return preloadable("disk_faults", directory)


class Disk:
    """The files under `data` of the process that is started with prefix()."""

    def __init__(self, library, control, data):
        self.library = library
        self.control = control
        self.data = data
        with open(control, "wb") as file:
            file.write(bytes(LAYOUT.size))
        with open(control, "r+b") as file:
            self.shared = mmap.mmap(file.fileno(), LAYOUT.size)

    def prefix(self):
        return [
            "env",
            f"LD_PRELOAD={self.library}",
            f"DISK_FAULTS_CONTROL={self.control}",
            f"DISK_FAULTS_UNDER={self.data}",
        ]

    def met(self):
        """(delays, errors) so far."""
        return LAYOUT.unpack(self.shared[:])[4:6]

    def set(self, sync_ms=0, write_ms=0, sync_fails=False, write_fails=False):
        words = (sync_ms, sync_fails and errno.EIO, write_ms, write_fails and errno.EIO)
        self.shared[:16] = struct.pack("=4I", *map(int, words))

    def leave_free(self, free_bytes):
        """The file system reports so many free bytes, or with None those that it has."""
        self.shared[24:28] = struct.pack("=I", free_bytes or 0)

    def fail_reads_at(self, path, offset):
        """Each read of this byte fails, as at a bad sector."""
        self.shared[28:] = struct.pack("=2I", path.stat().st_ino & 0xFFFFFFFF, offset)

    def heal(self):
        self.set()
