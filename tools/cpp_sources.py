"""What the checks of C++ files share: the includes, the compiler flags, and a cache of verdicts."""
import functools
import hashlib
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import time

INCLUDE = re.compile(r'^[ \t]*#[ \t]*include ("[^"]+"|<[^>]+>)', re.M)
CACHE_DAYS = 30


def output_of(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


class Sources:
    """The C++ files of the tree in the current directory, and how `build` compiles them."""

    def __init__(self, build: pathlib.Path) -> None:
        self.build = build
        listed = output_of("git", "ls-files", "-co", "--exclude-standard", "*.cc", "*.h")
        self.files = sorted(filter(os.path.exists, set(listed.splitlines())))
        self.commands = json.loads((build / "compile_commands.json").read_text())
        self.words = sorted({word for one in self.commands for word in shlex.split(one["command"])})
        self.folders = sorted({os.path.relpath(one[2:]) for one in self.words if one[:2] == "-I"})

    def flags(self) -> list[str]:
        """Flags with which every file compiles. Warnings are the build's business."""
        shared = {
            word.partition("=")[0]: word
            for word in self.words
            if word.startswith(("-D", "-std=", "-march="))
        }
        return [*shared.values(), *(f"-I{at}" for at in self.folders), "-w", "-ferror-limit=0"]

    def compiled(self) -> list[str]:
        """The files that the build reads. Others, such as fuzzers, may need other flags."""
        units = [os.path.relpath(entry["file"]) for entry in self.commands]
        read = {name for unit in units for name in self.closure(unit)}
        return [file for file in self.files if file in read]

    def precompiled(self) -> str:
        """The include lines of the precompiled header, which the build gives to every file."""
        text = (self.build / "precompiled/standard.h").read_text()
        return "".join(f"#include {name}\n" for name in INCLUDE.findall(text))

    @functools.cache
    def text(self, file: str) -> str:
        return pathlib.Path(file).read_text(errors="replace") if os.path.isfile(file) else ""

    @functools.cache
    def includes(self, file: str) -> list[str]:
        """Paths for the project's files, and <NAME> for all others."""
        found = []
        for name in INCLUDE.findall(self.text(file)):
            folders = (os.path.dirname(file), *self.folders) if name[0] == '"' else ()
            paths = (os.path.normpath(os.path.join(at, name[1:-1])) for at in folders)
            found.append(next(filter(os.path.isfile, paths), f"<{name[1:-1]}>"))
        return found

    @functools.cache
    def closure(self, file: str) -> set[str]:
        """The file, and all that it includes directly or indirectly."""
        found, new = {file}, {file}
        while new := {name for one in new for name in self.includes(one)} - found:
            found |= new
        return found


class Verdicts:
    """Remembers which files passed a check, by their content, so that every clone profits.

    A verdict depends on the file, on the project's files that it includes, on the versions of the
    installed libraries, and on `settings`, which must hold everything else that the check reads.
    """

    def __init__(self, sources: Sources, settings: list[str]) -> None:
        self.sources = sources
        cache = os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache"
        self.folder = pathlib.Path(cache, "asterias", "verdicts")
        self.folder.mkdir(parents=True, exist_ok=True)
        for entry in self.folder.iterdir():
            if entry.stat().st_mtime < time.time() - CACHE_DAYS * 86400:
                entry.unlink(missing_ok=True)
        libraries = output_of("dpkg-query", "-W", "lib*-dev") if shutil.which("dpkg-query") else ""
        self.settings = [*settings, *sources.flags(), sources.precompiled(), libraries]

    def entry(self, file: str) -> pathlib.Path:
        digest = hashlib.sha256("\0".join([*self.settings, file]).encode())
        for name in sorted(self.sources.closure(file)):
            digest.update(f"\0{name}\0{self.sources.text(name)}".encode())
        return self.folder / digest.hexdigest()

    def unchecked(self, files: list[str]) -> list[str]:
        return [file for file in files if not self.entry(file).exists()]

    def passed(self, file: str) -> None:
        self.entry(file).touch()
