"""`./dev soak` finds the long checks without importing their files."""
import subprocess

import long_checks
from _cluster import ROOT

FILE = '''
import a_missing_package

ROWS = [pytest.param(1, marks=pytest.mark.soak("row", build="tsan/asterias", shows="A row."))]

@pytest.mark.soak("both", packages="queues")
def test_first():
    """The first line.

    More text."""

@pytest.mark.soak("both", npm="client")
def test_second():
    """Another line."""
'''


def test_the_markers_say_what_a_check_shows_and_needs(tmp_path):
    (tmp_path / "bench/soak").mkdir(parents=True)
    (tmp_path / "bench/soak/test_some.py").write_text(FILE)
    checks = long_checks.find_checks(tmp_path)
    shown = {name: check.shows for name, check in checks.items()}
    assert shown == {"row": "A row.", "both": "The first line."}
    assert checks["row"].needs["build"] == {"tsan/asterias"}
    assert checks["both"].files == ["bench/soak/test_some.py"]
    assert checks["both"].needs["packages"] == {"queues", "test"}
    assert checks["both"].needs["npm"] == {"client"}


def test_each_check_has_a_description_and_known_packages():
    lines = (ROOT / "tools/packages.txt").read_text().splitlines()
    groups = {line.partition(" ")[0] for line in lines}
    for name, check in long_checks.find_checks().items():
        assert check.shows and check.needs["packages"] <= groups, name


def test_an_unknown_name_is_refused_before_any_check_runs():
    command = [ROOT / "dev", "soak", "sim", "simm"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (1, "")
    assert "there is no long check simm;" in done.stderr
