"""The test `warnings`: the compiler printed nothing for any object that the build has made.

cmake/keep_warnings.sh keeps what it printed. The build itself never passes -Werror, so that
`./dev up` and `./dev test` share their objects.
"""
import json
import pathlib
import shlex
import subprocess
import sys


def objects_of(build: pathlib.Path) -> list[str]:
    """Only today's objects count. The folder may still hold those of deleted files."""
    entries = json.loads((build / "compile_commands.json").read_text())
    commands = [shlex.split(entry["command"]) for entry in entries]
    return [words[words.index("-o") + 1] for words in commands]


def main() -> int:
    build = pathlib.Path(sys.argv[1])
    kept = {name: build / f"{name}.warnings" for name in objects_of(build)}
    if suspects := [name for name, path in kept.items() if path.exists()]:
        # A run of some tests may not have rebuilt an object whose source was mended.
        subprocess.run(["ninja", "-C", build, "-k0", *suspects], capture_output=True, check=False)
    warned = [path for path in kept.values() if path.exists()]
    for path in warned:
        print(path.read_text(errors="replace"))
    print(f"warnings: {len(warned)} of {len(kept)} objects have some")
    return 1 if warned else 0


if __name__ == "__main__":
    sys.exit(main())
