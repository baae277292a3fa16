"""The pages for users stay short: the README, and docs/ without internals/.

A word is whatever stands between blanks and has a letter or a digit, also in tables and examples.
Comments and generated text do not count.
"""
import re

from _cluster import ROOT

PAGE_WORDS_MAX = 3_000
# These have a row for each limit, finding or concept.
TABLE_PAGES = ("docs/reference/limits.md", "docs/reference/findings.md", "docs/map.md")
README_WORDS_MAX = 1_400
NOT_FOR_USERS = ("docs/internals/", "docs/next.md")

GENERATED = {
    "docs/reference/configuration.md": r".*",  # asterias config --markdown
    "docs/reference/metrics.md": r"^\|[^\n]*",  # tests/_metrics_page.py
    "docs/reference/options.md": r"<!-- The rest of this page is generated.*",  # test_facet_all
    "docs/reference/redis.md": r"<!-- The rest of this page is generated.*",  # test_proto_resp
    "docs/performance.md": r"<!-- (?:rows|machine).*?<!-- end -->",  # ./dev bench --write
}


def words_of(page):
    text = (ROOT / page).read_text(encoding="utf-8")
    if page in GENERATED:
        text = re.sub(GENERATED[page], "", text, flags=re.M | re.S)
    text = re.sub(r"<!--.*?-->", "", text, flags=re.S)
    return sum(any(map(str.isalnum, word)) for word in text.split())


def test_each_page_of_the_manual_is_short():
    pages = [str(path.relative_to(ROOT)) for path in sorted((ROOT / "docs").rglob("*.md"))]
    words = {p: words_of(p) for p in ["README.md", *pages] if not p.startswith(NOT_FOR_USERS)}
    long = {p: n for p, n in words.items() if n > PAGE_WORDS_MAX and p not in TABLE_PAGES}
    assert not long, "Split a page by its topics, or generate its tables"


def test_the_readme_is_short():
    assert words_of("README.md") <= README_WORDS_MAX, "Move the details to a page in docs/"
