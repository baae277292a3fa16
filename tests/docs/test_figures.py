"""`./dev bench --write` replaces all figures by those of one run, and the README repeats some."""
import re
import shutil
import sys
from xml.etree import ElementTree

from _cluster import ROOT

sys.path.insert(0, str(ROOT / "bench"))

import aims  # noqa: E402
import chart  # noqa: E402
import pages  # noqa: E402

WRITES = ["writes/s, 64 clients, against etcd", "2,000", "1,000", "2.00"]
PUTS = ["gRPC puts/s, 64 clients", "4,000", "1,000", "4.0"]


def test_no_figure_of_an_earlier_run_stays(tmp_path):
    (tmp_path / "docs/images").mkdir(parents=True)
    for name in ("README.md", "docs/performance.md"):
        shutil.copy(ROOT / name, tmp_path / name)
    run = pages.describe_run(ROOT, str(tmp_path), "--runs 3 --seconds 1.5")
    pages.write_pages(tmp_path, run, {"coordination": [PUTS]})

    def rows(name):
        lines = (tmp_path / name).read_text(encoding="utf-8").splitlines()
        figure = r"\|.*\| [≥≤ ]*[\d.]+(, missed)?[ |]+"
        return [line for line in lines if re.fullmatch(figure, line)]

    assert rows("README.md") == [pages.line_of(PUTS)]
    assert rows("docs/performance.md") == [pages.line_of([*PUTS, "≥ 3"])]
    page = (tmp_path / "docs/performance.md").read_text(encoding="utf-8")
    assert "`--runs 3 --seconds 1.5`" in page
    assert "This run did not measure these rows." in page
    assert pages.groups_of(tmp_path) == pages.groups_of(ROOT)


def test_a_longer_bar_is_better_on_a_logarithmic_scale():
    rows = [WRITES, ["CPU us per write", "1", "8", "0.125"], ["linearizable", "1", "4", "0.25"]]
    bars = pages.bars_of("\n## A & B\n<!-- rows etcd -->\n<!-- end -->", {"etcd": rows})
    drawn = ElementTree.fromstring(chart.draw(bars)).findall("{*}rect")[-3:]
    assert [bar.get("class") for bar in drawn] == ["missed", "met", "missed"]
    (level, double), (start, eightfold), (end, quarter) = [
        (int(bar.get("x")), int(bar.get("width"))) for bar in drawn
    ]
    assert start == level and abs(end + quarter - level) <= 1
    assert abs(eightfold - 3 * double) <= 2 and abs(quarter - 2 * double) <= 2


def test_the_chart_rounds_like_the_tables():
    for ratio, shown in (("1.25", "1.3"), ("0.091", "0.091"), ("0.50", "0.50"), ("175.00", "180")):
        assert pages.rounded(["row", ratio]) == ["row", shown]
        assert f">{shown}<" in chart.draw({"keys": [chart.Bar("row", float(ratio), None)]})


def test_the_chart_leaves_out_no_group_and_no_aim():
    assert sorted(aims.MARKS) == sorted(pages.groups_of(ROOT))
    page = (ROOT / "docs/performance.md").read_text(encoding="utf-8")
    drawn = (ROOT / "docs/images/performance.svg").read_text(encoding="utf-8")
    for block in pages.BLOCK.finditer(page):
        for group in pages.groups_in(block[0]):
            marks = [aims.mark_of(group, row) for row in pages.FIGURE.findall(block[0])]
            shown = {mark.row for mark in marks if mark and f">{mark.label}<" in drawn}
            assert shown == {mark.row for mark in aims.MARKS[group]}, group


def test_the_readme_has_a_measured_row_for_each_replaced_system():
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    page = (ROOT / "docs/performance.md").read_text(encoding="utf-8")
    replaced = re.findall(r"^\| \[(.+?)\]", readme.partition("| you run now")[2], re.M)
    # A heading within the table has no blank behind its bar, so `--write` leaves it alone.
    figures = pages.FIGURES.findall(readme)[0]
    shown = re.findall(r"^\|\*\*(.+?)\*\*.*\n((?:\| .*\n)*)", figures, re.M)
    assert {system for system, _ in shown} == {"MinIO" if s == "S3" else s for s in replaced}
    for system, rows in shown:
        assert rows, system
        assert [row for row in rows.splitlines() if f"\n{row}" not in page] == []


def test_each_figure_of_the_readme_is_in_the_page_of_measurements():
    section = (ROOT / "README.md").read_text().partition("## Figures")[2].partition("## ")[0]
    rows = [row.rstrip("| ") for row in section.splitlines() if re.search(r"\|.*\d.*\|", row)]
    page = (ROOT / "docs/performance.md").read_text()
    assert rows and [row for row in rows if f"\n{row} |" not in page] == []
