"""Starts the image's own scripts as an engine would: with its variables, without root, and in a
network of their own. The programs are those of this machine. Needs the marker `namespaces`."""
import json
import os
import pathlib
import re
import shutil
import subprocess

from _background import Child
from _cluster import ASTERIAS, ROOT
from _sandbox import Network, tell

# /run is private to the test. PostgreSQL needs a user that /etc/passwd knows.
IMAGE = pathlib.Path("/run/image")
NOBODY = 65534


def unpack_image() -> None:
    IMAGE.mkdir()
    for script in ("container", "pod"):
        shutil.copy(ROOT / "packaging" / script, IMAGE)
    (IMAGE / "asterias").touch()
    tell("mount", "--bind", os.path.abspath(ASTERIAS), str(IMAGE / "asterias"))


def instructions(target: str) -> str:
    """Returns the text of the Containerfile's stages up to `target`."""
    text = (ROOT / "packaging/Containerfile").read_text().replace("\\\n", "")
    return text[: text.index("\nFROM ", text.index(f" AS {target}\n"))]


def words_of(instruction: str) -> list[str]:
    lists = re.findall(rf"^{instruction} .*?(\[.*\])$", instructions("node"), re.M)
    return list(json.loads(lists[0]))


class Container:
    def __init__(self, name: str, machine: int, target: str, variables: dict[str, str]) -> None:
        self.machine, self.volume = machine, pathlib.Path("/run", name)
        lines = re.findall(r"^ENV (.*)", instructions(target), re.M)
        given = dict(word.split("=", 1) for line in lines for word in line.split()) | variables
        self.variables = {name: self.moved(value) for name, value in given.items()}
        self.variables["PATH"] = f"{IMAGE}:{os.defpath}"
        self.erase()

    def moved(self, text: str) -> str:
        text = text.replace("/var/lib/asterias", str(self.volume))
        return text.replace("/usr/share/asterias", str(IMAGE))

    def erase(self) -> None:
        shutil.rmtree(self.volume, ignore_errors=True)
        self.volume.mkdir()
        os.chown(self.volume, NOBODY, NOBODY)

    def command(self, words: list[str]) -> list[str]:
        user = [f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "--no-new-privs"]
        # tini only passes signals on, and this machine need not have it.
        own = words[2:] if words[0] == "/usr/bin/tini" else words
        return [*Network.prefix(self.machine), "setpriv", *user, *map(self.moved, own)]

    def start(self, words: list[str]) -> Child:
        return Child(self.command(words), env=self.variables, cwd=self.volume)

    def run(self, *words: str) -> "subprocess.CompletedProcess[str]":
        command = self.command(list(words))
        return subprocess.run(
            command, env=self.variables, cwd="/", capture_output=True, text=True, check=False
        )

    def does(self, *words: str) -> str:
        done = self.run(*words)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def is_well(self) -> bool:
        return self.run("asterias", "why").stdout.startswith("All is well")
