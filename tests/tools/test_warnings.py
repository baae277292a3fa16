"""A warning of the compiler stops no build, but it fails the test `warnings`."""
import os
import shutil
import subprocess
import sys

from _cluster import ROOT

PROJECT = f"""
cmake_minimum_required(VERSION 3.25)
set(CMAKE_CXX_COMPILER clang++-19)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
project(small LANGUAGES CXX)
set(CMAKE_CXX_COMPILER_LAUNCHER "{ROOT}/cmake/keep_warnings.sh" ccache)
add_compile_options(-Wall)
add_library(small OBJECT small.cc)
"""


def test_a_warning_fails_the_test_also_from_the_cache_until_it_is_mended(tmp_path):
    def run(*command):
        environment = dict(os.environ, CCACHE_DIR=str(tmp_path / "cache"), CCACHE_DEPEND="1")
        return subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True
        )

    def build():
        assert run("cmake", "-GNinja", "-Bbuild", ".").returncode == 0
        return run("ninja", "-Cbuild")

    def check():
        return run(sys.executable, ROOT / "tools/check_warnings.py", "build")

    (tmp_path / "CMakeLists.txt").write_text(PROJECT)
    source = tmp_path / "small.cc"
    source.write_text("void f() { int idle; }\n")
    os.utime(source, (0, 1))  # ccache stores nothing for a file that is too new
    for hits in (0, 1):
        shutil.rmtree(tmp_path / "build", ignore_errors=True)
        built = build()
        assert built.returncode == 0 and "unused variable 'idle'" in built.stdout
        assert f"direct_cache_hit\t{hits}\n" in run("ccache", "--print-stats").stdout
        checked = check()
        assert checked.returncode == 1 and "unused variable 'idle'" in checked.stdout

    source.write_text("void f() {}\n")
    assert check().returncode == 0
    source.write_text("void f() { error }\n")
    assert build().returncode != 0
