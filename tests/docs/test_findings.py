"""docs/reference/findings.md lists the findings that the program can report."""
import re

from _cluster import ROOT

TABLE = "\n".join(path.read_text(encoding="utf-8") for path in ROOT.glob("src/*/*/finding*.def"))
ROWS = re.findall(r'^FINDING\((\w+), "([a-z]+(?:-[a-z]+)*)", (\w+)\)$', TABLE, flags=re.M)


def test_the_page_has_one_row_for_each_code_with_its_severity() -> None:
    page = (ROOT / "docs/reference/findings.md").read_text(encoding="utf-8")
    listed = re.findall(r"^\| `(.+?)` \| (\w+) \| .+ \| .+ \|$", page, flags=re.M)
    assert sorted(listed) == sorted((code, severity.lower()) for _, code, severity in ROWS)
    assert len({code for code, _ in listed}) == len(re.findall(r"^FINDING\(", TABLE, flags=re.M))


def test_the_program_uses_each_code() -> None:
    used: set[str] = set()
    for path in (ROOT / "src").rglob("*.cc"):
        if not path.name.endswith("_test.cc"):
            used.update(re.findall(r"FindingCode::(\w+)", path.read_text(encoding="utf-8")))
    assert used == {enumerator for enumerator, _, _ in ROWS}
