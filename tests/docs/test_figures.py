"""`./dev bench --write` replaces all figures by those of one run."""
import shutil
import sys

from _cluster import ROOT

sys.path.insert(0, str(ROOT / "bench"))

import pages  # noqa: E402

WRITES = ["writes/s, 64 clients, against etcd", "2,000", "1,000", "2.00"]


def test_no_figure_of_an_earlier_run_stays(tmp_path):
    (tmp_path / "docs").mkdir()
    for name in ("README.md", "docs/performance.md"):
        shutil.copy(ROOT / name, tmp_path / name)
    pages.write_pages(tmp_path, pages.describe_run(ROOT, str(tmp_path), 3, 1.5), {"etcd": [WRITES]})

    def rows(name):
        lines = (tmp_path / name).read_text(encoding="utf-8").splitlines()
        return [line for line in lines if line.startswith("|") and line[-3].isdigit()]

    assert rows("docs/performance.md") == rows("README.md") == [pages.line_of(WRITES)]
    page = (tmp_path / "docs/performance.md").read_text(encoding="utf-8")
    assert "`--runs 3 --seconds 1.5`" in page
    assert "This run did not measure these rows." in page
    assert pages.groups_of(tmp_path) == pages.groups_of(ROOT)
