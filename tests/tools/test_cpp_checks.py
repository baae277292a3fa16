"""The linter and the check of headers find what they must, although they batch and cache."""
import json
import os
import shutil
import subprocess
import sys

import pytest
from _cluster import ROOT


@pytest.fixture
def tree(tmp_path):
    return Tree(tmp_path / "clone")


class Tree:
    def __init__(self, root):
        self.root = root
        self.write("build/precompiled/standard.h", "")
        self.write(".clang-tidy", (ROOT / ".clang-tidy").read_text())
        self.write(".gitignore", "/build/")
        subprocess.run(["git", "init", "-q", root], check=True)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text + "\n")

    def run(self, tool, *arguments):
        units = self.root.glob("src/*.cc")
        commands = [{"file": str(unit), "command": "c++ -I. -std=c++23"} for unit in units]
        self.write("build/compile_commands.json", json.dumps(commands))
        done = subprocess.run(
            [sys.executable, ROOT / "tools" / tool, *arguments],
            cwd=self.root,
            env=dict(os.environ, XDG_CACHE_HOME=str(self.root.parent / "cache")),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout

    def lint(self):
        return self.run("lint_cpp.py", "--build", "build")


def test_a_verdict_holds_in_another_clone_until_an_included_header_changes(tree):
    tree.write("src/a.h", "#pragma once")
    tree.write("src/a.cc", '#include "a.h"')
    tree.write("src/b.cc", "int b();")
    assert tree.lint() == (0, "lint: 3 files, 3 to check\nlint: no findings\n")
    tree.root = shutil.move(tree.root, tree.root.with_name("other"))
    assert "0 to check" in tree.lint()[1]
    tree.write("src/a.h", "#pragma once\nint BadName();")
    for _ in range(2):
        code, output = tree.lint()
        assert code == 1 and "2 to check" in output and "'BadName'" in output


def test_other_checks_void_the_verdicts(tree):
    tree.write("src/a.cc", "int a();")
    assert tree.lint()[0] == 0
    config = (ROOT / ".clang-tidy").read_text()
    tree.write(".clang-tidy", config.replace("FunctionCase: lower_case", "FunctionCase: CamelCase"))
    assert tree.lint()[0] == 1


def test_an_older_header_is_exempt(tree):
    tree.write("tools/lint_later.txt", "src/old.h")
    tree.write("src/old.h", "int BadName();")
    tree.write("src/a.cc", '#include "old.h"')
    assert tree.lint()[0] == 0


def test_files_with_the_same_local_name_are_all_checked(tree):
    for name in "abc":
        tree.write(f"src/{name}.cc", f"static int local() {{ int Bad_{name} = 0; return 1; }}")
    code, output = tree.lint()
    assert code == 1 and "lint: 3 findings" in output and "redefinition" not in output


def test_a_file_that_does_not_compile_is_a_finding_and_hides_no_other(tree):
    tree.write("src/a.cc", '#include "missing.h"')
    tree.write("src/b.cc", "int BadName();")
    code, output = tree.lint()
    assert code == 1 and "'missing.h' file not found" in output and "'BadName'" in output


def test_a_header_may_not_rely_on_what_was_included_before_it(tree):
    tree.write("src/a.h", "#pragma once\nstruct A {};")
    tree.write("src/b.h", "#pragma once\ninline A make() { return {}; }")
    tree.write("src/b.cc", '#include "a.h"\n#include "b.h"')
    code, output = tree.run("check_headers.py", "build")
    assert code == 1 and "b.h:2" in output
    tree.write("src/b.h", '#pragma once\n#include "a.h"\ninline A make() { return {}; }')
    assert tree.run("check_headers.py", "build")[0] == 0
