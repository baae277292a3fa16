"""A plugin of pytest that decides which worker runs a test, and when.

A file with the marker `long` starts first, so that it does not run alone at the end. The tests of
a file with the marker `together` run in order on one worker, so that the fixtures of the module
start once. All other tests are handed out singly.
"""
from typing import Any

import pytest
from xdist.scheduler import LoadScheduling  # type: ignore[import]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    long_files = {item.path for item in items if item.get_closest_marker("long")}
    items.sort(key=lambda item: item.path not in long_files)


class OneAtATime(LoadScheduling):
    """Replaces the batches of xdist, which would give all long tests to one worker.

    A worker holds two tests, because it starts a test only when it knows the next one.
    """

    def file_of(self, test: int) -> str:
        return str(self.collection[test]).partition("::")[0]

    def _send_tests(self, node: Any, num: int) -> None:
        if not self.pending or len(self.node2pending[node]) >= 2:
            return
        file, count = self.file_of(self.pending[0]), 1
        # This process receives the names of the tests without their markers.
        if "pytest.mark.together" in (self.config.rootpath / file).read_text():
            self.pending.sort(key=lambda test: self.file_of(test) != file)
            count = sum(self.file_of(test) == file for test in self.pending)
        super()._send_tests(node, count)

    def schedule(self) -> None:
        super().schedule()
        for node in reversed(self.nodes):
            self.check_schedule(node)


def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> LoadScheduling | None:
    return OneAtATime(config, log) if config.getvalue("dist") == "load" else None
