"""The word count of bench/mapreduce.py, which also runs by itself with other sizes."""
import sys

import pytest
from _cluster import ASTERIAS
from soak.commands import output_of


@pytest.mark.soak("word_count", packages="time")
def test_word_count() -> None:
    """asterias mapreduce counts the words of 1 GiB faster than sort, within 512 MiB."""
    output_of(sys.executable, "-u", "bench/mapreduce.py", "--program", ASTERIAS)
