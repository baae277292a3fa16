"""A plugin of pytest for long checks. A test with the marker `soak` runs only if it is named."""
import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--soak", action="append", default=[], metavar="NAME", help="run only this long check"
    )


def name_of(item: pytest.Item) -> str | None:
    marker = item.get_closest_marker("soak")
    return marker.args[0] if marker else None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = config.getoption("soak") or [None]
    if unknown := set(wanted) - {None, *map(name_of, items)}:
        names = ", ".join(sorted(unknown))
        raise pytest.UsageError(f"there is no long check {names}; `./dev soak list` names them")
    items[:] = [item for item in items if name_of(item) in wanted]
    for item in items:
        if name_of(item):
            item.add_marker(pytest.mark.timeout(0))
