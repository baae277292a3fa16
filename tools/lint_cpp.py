"""clang-tidy with the checks of .clang-tidy: `./dev lint`.

clang-tidy spends seconds on the standard library in every unit, and little on our own code. So many
files are checked as one unit, and files that passed before are not checked again. If a file does
not compile in a unit, because another file has the same local name, it is checked in another one.
"""
import argparse
import concurrent.futures
import math
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from cpp_sources import Sources, Verdicts, output_of
from run_build import compiler_jobs

TIDY = "clang-tidy-19"
UNIT_FILES_MAX = 80
FINDING = re.compile(r"^(\S+?):\d+:\d+: error: .*(?:\n(?!\S+ error: ).+)*", re.M)
INSTANTIATED = re.compile(r"^(\S+?):\d+:\d+: note: in instantiation of", re.M)
COMPILE_ERROR = "[clang-diagnostic-"


def place_of(finding: re.Match[str]) -> str:
    """A compile error inside a template belongs to the file that instantiates the template."""
    users = INSTANTIATED.findall(finding[0]) if COMPILE_ERROR in finding[0] else []
    return os.path.relpath(users[-1] if users else finding[1])


class Linter:
    def __init__(self, sources: Sources, exempt: set[str]) -> None:
        self.sources = sources
        self.exempt = exempt
        settings = [sources.text(__file__), sources.text(".clang-tidy")]
        # The later lines name the processor.
        self.verdicts = Verdicts(sources, [*settings, output_of(TIDY, "--version").split("\n")[0]])

    def tidy(self, files: list[str]) -> list[tuple[str, str]]:
        """The path and the text of each finding."""
        # clang-tidy looks for .clang-tidy above the unit. With --config-file it would check the
        # names in system headers too, which takes as long as all other checks together.
        with tempfile.NamedTemporaryFile("w", suffix=".cc", dir=self.sources.build) as unit:
            unit.write(self.sources.precompiled())
            if any(file.endswith("_test.cc") for file in files):
                unit.write("#include <gtest/gtest.h>\n")
            unit.writelines(f'#include "{file}"\n' for file in files)
            unit.flush()
            command = [TIDY, "--quiet", "--header-filter=.*", unit.name]
            command += ["--", *self.sources.flags()]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
        found = [(place_of(one), one[0]) for one in FINDING.finditer(done.stdout)]
        if done.returncode < 0 or (done.returncode > 0 and not found):
            sys.exit(f"lint: {TIDY} failed on {' '.join(files)}:\n{done.stdout}{done.stderr}")
        return found

    def check(self, files: list[str]) -> list[str]:
        """Returns the findings, and remembers the files that have none."""
        found = self.tidy(files)
        broken = {path for path, text in found if COMPILE_ERROR in text}
        stopped = any("file not found" in text for _, text in found)  # the rest was not parsed
        again = [file for file in files if broken & self.sources.closure(file)]
        if len(files) == 1:
            again = []
        elif again == files or not broken <= set(self.sources.files) or stopped:
            half = len(files) // 2
            return self.check(files[:half]) + self.check(files[half:])
        ignored = {*self.exempt, *again, *broken} if again else self.exempt - broken
        found = [(path, text) for path, text in found if path not in ignored]
        for file in files:
            # A template in a header may have a finding only where this file instantiates it.
            if file not in again and not any(
                path in self.sources.closure(file) or path not in self.sources.files
                for path, _ in found
            ):
                self.verdicts.passed(file)
        return [text for _, text in found] + (self.check(again) if again else [])


def units_of(files: list[str]) -> list[list[str]]:
    """Neighbours share their headers, so they share a unit. Tests have units of their own."""
    units: list[list[str]] = []
    for tests in (True, False):
        kind = [file for file in files if ("_test" in os.path.basename(file)) == tests]
        count = math.ceil(len(kind) / UNIT_FILES_MAX)
        units += [kind[len(kind) * i // count : len(kind) * (i + 1) // count] for i in range(count)]
    return [sorted(unit, key=lambda file: file.endswith(".cc")) for unit in units]


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev lint", description=__doc__.splitlines()[0])
    parser.add_argument("--build", type=pathlib.Path, default="build/release")
    parser.add_argument("files", nargs="*", help="`all`, or files; by default the newer files")
    arguments = parser.parse_args()
    sources = Sources(arguments.build)
    exempt = set(sources.text("tools/lint_later.txt").splitlines())
    files = [os.path.relpath(file) for file in arguments.files]
    if files in ([], ["all"]):
        exempt = set() if files else exempt
        files = [file for file in sources.compiled() if file not in exempt]
    elif unknown := sorted(set(files) - set(sources.files)):
        parser.error(f"not a .cc or .h file of the project: {' '.join(unknown)}")
    linter = Linter(sources, exempt - set(files))
    unchecked = files if arguments.files else linter.verdicts.unchecked(files)
    print(f"lint: {len(files)} files, {len(unchecked)} to check", flush=True)
    with concurrent.futures.ThreadPoolExecutor(compiler_jobs()) as pool:
        findings = {text for found in pool.map(linter.check, units_of(unchecked)) for text in found}
    print(*sorted(findings), f"lint: {len(findings) or 'no'} findings", sep="\n")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
