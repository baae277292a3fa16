"""Compressed files in the cluster. As a program, it is PostgreSQL's archive_command and
restore_command.

Every copy archives, because a primary may die with segments that only its standbys have. The first
file of a name stays."""
import glob
import os
import re
import sys
import time
import zlib
from collections.abc import Iterator
from typing import IO, Any

from .connection import AsteriasError, Connection, fields, is_error
from .home import Home, say
from .places import TMP

MEBIBYTE = 1 << 20
SEGMENT_BYTES = 16 * MEBIBYTE
GZIP = 31  # as zlib's window
SMALL_PARTS = 1000  # of the 10,000 of a file; small ones disturb other clients less
STANDBY_PATIENCE_SECONDS = 20
FAILURE_FILE, FETCHED_FILE = f"{TMP}/archive-failure", f"{TMP}/archive-fetched"
ENDS_RECOVERY = 200  # PostgreSQL takes an exit code below 126 for the end of the archive


def command_for(*words: str) -> str:
    return f"/usr/bin/python3 -S -m asterias_sql.archive {' '.join(words)} %f %p"


def info(link: Connection, path: str) -> dict[str, Any] | None:
    (reply,) = link.pipeline([("FILE.INFO", path)])
    if is_error(reply, "NOTFOUND"):
        return None
    if isinstance(reply, AsteriasError):
        raise reply
    return fields(reply)


def listing(link: Connection, folder: str) -> Iterator[str]:
    """The names of the files and folders in it; those of files ascend."""
    after: list[Any] = []
    while True:
        page = fields(link.call("FILE.LIST", folder, *after))
        paths = [fields(file)["path"] for file in page["files"]] + page["folders"]
        yield from (path.decode().removeprefix(folder) for path in paths)
        if not page["next"]:
            return
        after = ["AFTER", page["next"]]


def generations(link: Connection, all_files: str) -> list[str]:
    """The folders of a server's generations. The latest comes first."""
    numbers = [int(name[:-1]) for name in listing(link, all_files) if name[:-1].isdecimal()]
    return [f"{all_files}{number}/" for number in sorted(numbers, reverse=True)]


def is_segment(name: str) -> bool:
    return name[24:] == ".gz"


def packed_parts(source: IO[bytes]) -> Iterator[bytes]:
    packer, packed, count = zlib.compressobj(1, wbits=GZIP), bytearray(), 0
    while piece := source.read(MEBIBYTE // 4):
        packed += packer.compress(piece)
        if len(packed) >= (2 if count < SMALL_PARTS else 15) * MEBIBYTE:
            yield bytes(packed)
            packed, count = bytearray(), count + 1
    yield bytes(packed) + packer.flush()


def store(link: Connection, path: str, source: IO[bytes]) -> None:
    """Does nothing if the file exists."""
    upload = link.call("FILE.BEGIN", path)
    try:
        parts = enumerate(packed_parts(source), 1)
        tags = [link.call("FILE.PART", path, upload, number, part) for number, part in parts]
        link.call("FILE.COMPLETE", path, upload, b",".join(tags), "NX")
    except AsteriasError:
        link.pipeline([("FILE.ABORT", path, upload)])
        if not info(link, path):
            raise


def fetch(link: Connection, file: dict[str, Any], target: IO[bytes]) -> None:
    unpacker = zlib.decompressobj(GZIP)
    for offset in range(0, file["bytes"], MEBIBYTE):
        packed = link.call("FILE.GET", file["path"], "OFFSET", offset, "LENGTH", MEBIBYTE)
        while packed and not unpacker.eof:
            target.write(unpacker.decompress(packed, MEBIBYTE))
            packed = unpacker.unconsumed_tail
    target.write(unpacker.flush())
    if not unpacker.eof:
        raise AsteriasError(f"{file['path'].decode()} is truncated")


def is_running_standby() -> bool:
    """A PostgreSQL that stops waits for this program, which runs in its directory."""
    if not os.path.exists("standby.signal"):
        return False
    with open("postmaster.pid", encoding="utf-8") as status:
        return "stopping" not in status.read().split()


def archive(link: Connection, path: str, local: str) -> int:
    # A standby leaves the work to the primary, unless that is late.
    late_at = os.stat(local).st_mtime + STANDBY_PATIENCE_SECONDS
    for _ in range(STANDBY_PATIENCE_SECONDS):
        if info(link, path):
            return 0
        if time.time() > late_at or not is_running_standby():
            break
        time.sleep(1)
    with open(local, "rb") as source:
        store(link, path, source)
    return 0


def restore(link: Connection, path: str, local: str) -> int:
    if not (file := info(link, path)):
        return 1
    with open(local, "wb") as target:
        fetch(link, file, target)
    return 0


def is_superseded(name: str) -> bool:
    """Whether the newest timeline that this standby knows has its own version of the segment.

    Until that version is archived, PostgreSQL would take the old primary's, and replay it past the
    fork. pg_rewind needs the old version, and gets it because it runs in another directory."""
    histories = glob.glob("pg_wal/*.history")
    if not histories or not is_segment(f"{name}.gz"):
        return False
    with open(max(histories), encoding="utf-8", errors="replace") as history:
        forks = re.findall(r"^(\d+)\t(\w+)/(\w+)", history.read(), re.M)
    timeline, *segment = (int(name[at : at + 8], 16) for at in (0, 8, 16))
    return any(
        int(parent) == timeline and segment >= [int(high, 16), int(low, 16) // SEGMENT_BYTES]
        for parent, high, low in forks
    )


def main(verb: str, files: str, name: str, local: str) -> int:
    """`follow` is for a standby, which can also stream. `recover` has only the archive."""
    if verb == "follow" and is_superseded(name):
        return 1
    link = Home().connect({"archive": 5, "follow": 0, "recover": 120}[verb])
    try:
        code = (archive if verb == "archive" else restore)(link, f"{files}wal/{name}.gz", local)
    except Exception as error:  # an uncaught one would count as the end of the archive
        say(f"cannot {verb} {name}: {error}")
        if verb == "archive":
            with open(FAILURE_FILE, "w", encoding="utf-8") as note:
                note.write(str(error))
        return ENDS_RECOVERY if verb == "recover" else 1
    if verb == "recover" and code == 0:
        with open(FETCHED_FILE, "a", encoding="utf-8") as note:
            note.write(f"{name}.gz\n")
    return code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
