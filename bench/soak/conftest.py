"""The long checks use the fixtures and plugins of tests/conftest.py, and the two fixtures below."""
import argparse
import pathlib
import sys
import tempfile

import conftest as common
import pytest
from _cluster import BUILD, ROOT

sys.path.append(str(ROOT / "bench"))
from soak.claims import Claims  # noqa: E402

# pytest shows a conftest.py only to the tests in its own folder.
globals().update({name: value for name, value in vars(common).items() if name[0] != "_"})


@pytest.fixture
def claims() -> Claims:
    """A claim that does not hold lets the check continue, and fails it at its end."""
    return Claims()


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    made = getattr(item, "funcargs", {}).get("claims")
    if isinstance(made, Claims) and (made.failed or not made.passed):
        pytest.fail(f"{made.passed} ok, {made.failed} not ok", pytrace=False)


@pytest.fixture
def chosen(
    pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch, soak_directory: pathlib.Path
) -> argparse.Namespace:
    """The options of the command line. It also puts temporary files into `--directory`."""
    options = pytestconfig.option
    options.load = options.load or f"{BUILD}/bench/asterias-load"
    monkeypatch.setattr(tempfile, "tempdir", options.directory or str(soak_directory))
    return options
