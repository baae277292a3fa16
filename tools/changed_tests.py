"""Chooses the tests that the changed files can affect, for `./dev test --changed`.

A test is named as `./dev test --list` prints it. A changed file selects:
  1. the checks of its language (CHECKS);
  2. if it is test code of a module, the unit tests that can include it;
  3. if tests/subjects.toml lists it, the tests listed there, and the unit tests of its module and
     of the modules that use that module directly;
  4. if it is other code of a module, every test that links the module;
  5. if it is a Python file in tests/, the tests that import it;
  6. otherwise, every test.
"""
import dataclasses
import fnmatch
import pathlib
import re
import subprocess
import tomllib
from collections.abc import Iterable

CPP_CHECKS = ["rooms", "format", "headers", "links", "warnings"]
CHECKS = {
    **dict.fromkeys([".cc", ".h", ".def", ".cmake"], CPP_CHECKS),
    ".py": ["python_lint"],
    ".js": ["js_lint"],
}
TEST_CODE = re.compile(r"_test\.cc$|_test_[^/]*\.h$|_fuzz\.cc$|/testing/|/testdata/|/corpus/")
IMPORT = re.compile(r"^\s*(?:from|import) ([\w.]+)", re.M)
# The tests that run a program, by the module that has the program's main().
PROGRAM_TESTS = {"app": ["tests/*", "early_program"], "sim": ["sim_*", "mutants_listed"]}


@dataclasses.dataclass(frozen=True)
class Module:
    name: str
    directory: str
    deps: list[str]
    test_deps: list[str]


def read_modules(text: str) -> list[Module]:
    rows = [line.split("|") for line in text.splitlines() if line]
    return [Module(row[0], row[1], row[2].split(";"), row[3].split(";")) for row in rows]


def matches(name: str, patterns: Iterable[str]) -> bool:
    """A pattern for a file of tests matches each test in the file."""
    file = name.partition("::")[0]
    return any(fnmatch.fnmatchcase(file, pattern) for pattern in patterns)


def closure(start: str, uses: dict[str, list[str]]) -> set[str]:
    """`start`, and everything that uses it directly or indirectly."""
    found = {start}
    while more := {user for user, used in uses.items() if found.intersection(used)} - found:
        found |= more
    return found


class Chooser:
    def __init__(self, root: pathlib.Path, modules: list[Module]) -> None:
        self.root = root
        self.modules = modules
        self.subjects = tomllib.loads((root / "tests/subjects.toml").read_text())

    def patterns(self, file: str) -> list[str]:
        """Patterns for the names of the tests that a change of `file` can affect."""
        checks = ["tidy", *CHECKS.get(pathlib.PurePath(file).suffix, [])]
        subjects = [one for one in self.subjects.values() if matches(file, one["files"])]
        subjects = [one for one in subjects if one.get("only")] or subjects
        listed = [pattern for subject in subjects for pattern in subject["tests"]]
        module = None if file.endswith(".md") else self.module_of(file)
        if module and TEST_CODE.search(file):
            shared = file.endswith(".h")  # the tests of other modules may include it
            return [*checks, *(self.unit_tests({module.name}) if shared else [module.name])]
        if module and subjects:
            return [*checks, *listed, *self.unit_tests({module.name})]
        if module:
            users = closure(module.name, {one.name: one.deps for one in self.modules})
            programs = [test for user in users for test in PROGRAM_TESTS.get(user, [])]
            return [*checks, *programs, *self.unit_tests(users)]
        if matches(file, ["tests/conftest.py", "tests/harness/*"]):
            return [*checks, "tests/*"]
        if matches(file, ["tests/*.py"]):
            return [*checks, *listed, *self.importers(file)]
        return [*checks, *listed] if subjects else ["*"]

    def module_of(self, file: str) -> Module | None:
        around = [module for module in self.modules if file.startswith(module.directory + "/")]
        return max(around, key=lambda module: len(module.directory)) if around else None

    def unit_tests(self, names: set[str]) -> list[str]:
        """Those of these modules, and of the modules that use one of them directly."""
        return [one.name for one in self.modules if names & {one.name, *one.deps, *one.test_deps}]

    def importers(self, file: str) -> set[str]:
        paths = [str(path.relative_to(self.root)) for path in self.root.glob("tests/**/*.py")]
        imports = {}
        for path in paths:
            names = IMPORT.findall((self.root / path).read_text())
            folders = ("tests", pathlib.PurePath(path).parent)
            imports[path] = [f"{at}/{n.replace('.', '/')}.py" for at in folders for n in names]
        found = closure(file, imports)
        return {"tests/*"} if "tests/conftest.py" in found else found


def changed_files(root: pathlib.Path) -> list[str]:
    """What differs from the upstream branch, or from the last commit if there is no upstream."""

    def git(*words: str, check: bool = True) -> str:
        command = ["git", "-C", str(root), *words]
        return subprocess.run(command, capture_output=True, text=True, check=check).stdout

    base = git("merge-base", "HEAD", "@{upstream}", check=False).strip() or "HEAD"
    listed = git("diff", "-z", "--name-only", "--no-renames", base)
    listed += git("ls-files", "-z", "--others", "--exclude-standard")
    return sorted(filter(None, listed.split("\0")))


def choose(root: pathlib.Path, build: pathlib.Path, tests: list[str]) -> list[str]:
    chooser = Chooser(root, read_modules((build / "rooms.txt").read_text()))
    files = changed_files(root)
    print(f"test: changed files: {len(files)}")
    patterns = {"tidy"}
    for file in files:
        patterns.update(chooser.patterns(file))
        if "*" in patterns:
            print(f"test: {file} can affect every test")
            break
    return [name for name in tests if matches(name, patterns)]


def left_out(tests: list[str], chosen: list[str]) -> str:
    names = dict.fromkeys(name.partition("::")[0] for name in tests if name not in chosen)
    return f"left out: {' '.join(names) or 'nothing'}"
