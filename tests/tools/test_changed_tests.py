"""`./dev test --changed` selects what a file can affect, and everything for an unknown file."""
import pathlib
import subprocess

import pytest
from _cluster import BUILD, ROOT
from changed_tests import Chooser, changed_files, matches, read_modules
from run_tests import ctest_entries
from tidy import tracked_files

MODULES = """base|src/base||
fake|src/fake|base|
facet/hash|src/facet/hash|base|
facet/all|src/facet/all|base;facet/hash|
node|src/node|facet/all|fake
sim|sim|node|
app|src/app|node|
"""
FILES = {
    "subjects.toml": '[hash]\nfiles = ["src/facet/hash/*"]\ntests = ["tests/types.py"]\n'
    '[scan]\nfiles = ["*/scan.cc"]\ntests = ["tests/other.py"]\nonly = true\n',
    "conftest.py": "from _cluster import Cluster",
    "_cluster.py": "",
    "_load.py": "",
    "types.py": "import _load",
    "cli/test_a.py": "from types import x",
    "other.py": "",
}
UNITS = ["base", "fake", "facet/hash", "facet/all", "node", "sim", "app"]
PYTHON = ["tests/types.py::test_x", "tests/cli/test_a.py::test_x", "tests/other.py::test_x"]
TESTS = [*UNITS, "sim_swarm", *PYTHON, "format", "python_lint"]


@pytest.mark.parametrize(
    "file, wanted",
    [
        ("src/facet/hash/hash.cc", ["facet/hash", "facet/all", PYTHON[0], "format"]),
        ("src/facet/hash/scan.cc", ["facet/hash", "facet/all", PYTHON[2], "format"]),
        ("src/facet/all/table.h", [*UNITS[3:], "sim_swarm", *PYTHON, "format"]),
        ("src/base/bytes_test.cc", ["base", "format"]),
        ("src/fake/disk.cc", ["fake", "node", "format"]),
        ("sim/run.cc", ["sim", "sim_swarm", "format"]),
        ("tests/_load.py", [*PYTHON[:2], "python_lint"]),
        ("tests/_cluster.py", [*PYTHON, "python_lint"]),
        ("CMakeLists.txt", TESTS),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_file_selects(tmp_path, file, wanted):
    (tmp_path / "tests/cli").mkdir(parents=True)
    for name, text in FILES.items():
        (tmp_path / "tests" / name).write_text(text)
    patterns = Chooser(tmp_path, read_modules(MODULES)).patterns(file)
    assert [name for name in TESTS if matches(name, patterns)] == wanted


def test_changes_are_commits_ahead_of_upstream_edits_and_new_files(tmp_path):
    def git(*words):
        author = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
        subprocess.run(["git", *author, *words], cwd=tmp_path, check=True)

    def commit(name):
        (tmp_path / name).write_text(name)
        git("add", name)
        git("commit", "-m", name)

    git("init")
    commit("edited")
    commit("untouched")
    git("branch", "upstream")
    commit("committed")
    (tmp_path / "edited").write_text("")
    (tmp_path / "new file").write_text("")
    assert changed_files(tmp_path) == ["edited", "new file"]
    git("branch", "--set-upstream-to=upstream")
    assert changed_files(tmp_path) == ["committed", "edited", "new file"]


def test_every_pattern_of_the_subjects_matches_something():
    if not pathlib.Path(BUILD, "CTestTestfile.cmake").exists():
        pytest.skip(f"{BUILD} is not a build directory")
    files = [str(path) for path in tracked_files(ROOT)]
    known = {"files": files, "tests": [*files, *ctest_entries(pathlib.Path(BUILD))]}
    stale = [
        pattern
        for subject in Chooser(ROOT, []).subjects.values()
        for kind in known
        for pattern in subject[kind]
        if not any(matches(name, [pattern]) for name in known[kind])
    ]
    assert stale == []
