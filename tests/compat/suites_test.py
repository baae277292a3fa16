#!/usr/bin/python3
"""The suites of others must be counted as they came out: what breaks off, hangs, is not reached or
is not known to the table is never a test that passed."""
import pathlib
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
import _redis  # noqa: E402
import _redis_py  # noqa: E402
import librdkafka  # noqa: E402
import s3_tests  # noqa: E402
from _table import Table, Unknown, record  # noqa: E402

TABLE = """# words
reason list needs lists
whole unit/list list

unit unit/a
counted first
list second
counted third
counted third #2
"""
RAN = """[ready]: 1
[ok]: first (1 ms)
[ok]: third (12 ms)
[err]: third in tests/unit/a.tcl
LINE
[1/1 done]: unit/a (0 seconds)

                   The End

[err]: first in tests/unit/a.tcl
"""
STACK = """ SET failed
ERR CONFIG SET failed
    while executing
"r config set a b"
    (procedure "r" line 7)"""
NEVER = """[ok]: first (1 ms)
[TIMEOUT]: clients state report follows.
sock1 => (IN PROGRESS) third
"""


class Fake:
    """A suite whose runs are given: the first for the unit, the others for what runs after it."""

    def __init__(self, *runs):
        self.runs = list(runs)
        self.asked = []

    def skip_file(self, names):
        return ("--skipfile", *names)

    def run(self, _address, _unit, *arguments):
        self.asked.append(arguments)
        found = self.runs.pop(0)
        return _redis.parse(found) if isinstance(found, str) else found


class Suites(unittest.TestCase):
    def setUp(self):
        with tempfile.NamedTemporaryFile("w", suffix=".txt") as file:
            file.write(TABLE)
            file.flush()
            self.table = Table(pathlib.Path(file.name))

    def counted(self, *runs):
        self.suite = Fake(*runs)
        run_unit = _redis.run_unit if isinstance(runs[0], str) else _redis_py.run_unit
        return run_unit(self.suite, self.table, ("h", 1), "unit/a", lambda _: None)

    def failed(self, *runs):
        return {test: why for test, why in self.counted(*runs)[0].items() if why is not None}

    def test_the_second_test_of_a_name_is_another_one(self):
        self.assertEqual(list(self.failed(RAN, "")), ["third #2"])

    def test_what_fails_is_run_again_alone_and_only_that(self):
        alone = "[ok]: third (1 ms)\n[ok]: third (1 ms)\n"
        self.assertEqual(self.failed(RAN, alone), {})
        self.assertEqual(self.suite.asked[1:], [("--only", "third")])

    def test_tests_that_do_not_count_are_skipped(self):
        self.failed(RAN, "")
        self.assertEqual(self.suite.asked[0], ("--skipfile", "second"))

    def test_a_broken_off_test_tells_its_error_and_its_command(self):
        why = self.failed(RAN.replace("LINE", STACK), "")["third #2"]
        self.assertEqual(why, 'ERR CONFIG SET failed ["r config set a b"]')

    def test_an_error_beyond_any_test_fails_what_is_not_reached(self):
        lost = "[ok]: first (1 ms)\n[exception]: Executing test client: no.\n"
        failed = self.failed(lost, "", "")
        self.assertEqual(list(failed), ["third", "third #2"])
        self.assertIn("Executing test client: no.", failed["third"])

    def test_a_test_without_end_fails_and_the_others_go_on(self):
        rest = "[ok]: first (1 ms)\n[skip]: third\n[ok]: third (1 ms)\n"
        self.assertEqual(self.failed(NEVER, rest), {"third": "no end"})
        self.assertEqual(self.suite.asked[1], ("--skipfile", "second", "third"))

    def test_an_unknown_test_is_an_error(self):
        for line in ("[ok]: new (1 ms)", "[skip]: new", "[err]: new in tests/unit/a.tcl"):
            with self.assertRaises(Unknown):
                self.counted(line + "\n")

    def test_tests_that_the_suite_leaves_out_are_counted_as_such(self):
        self.assertEqual(self.counted("[ignore]: more: not here\n" + RAN, "")[1], 1)

    def test_pytest_that_does_not_start_fails_all(self):
        failed = self.failed(([], "KeyError: 'arch_bits'"))
        self.assertEqual(len(failed), 3)
        self.assertIn("arch_bits", failed["first"])

    def test_what_pytest_tells_last_of_a_test_counts(self):
        seen = [("first", "passed", ""), ("third", "passed", ""), ("third", "failed", "teardown")]
        seen.append(("third #2", "skipped", ""))
        results, left_out = self.counted((seen, ""))
        self.assertEqual(results, {"first": None, "third": "teardown"})
        self.assertEqual(left_out, 1)

    def test_other_units_are_an_error(self):
        self.table.check_units(["unit/a", "unit/list"])
        for units in (["unit/a"], ["unit/a", "unit/list", "unit/new"]):
            with self.assertRaises(Unknown):
                self.table.check_units(units)


class Librdkafka(unittest.TestCase):
    END = "[0001_a / 1s] ===== Test 0001_a PASSED =====\n"

    def state(self, log, part=""):
        return librdkafka.outcome(log, "0001_a", part)[0]

    def test_only_a_test_that_ends_without_a_failure_passes(self):
        failure = '### Test "0001_a (part:3)" failed at a.c:7:part() at noon: ###\nwrong\n'
        self.assertEqual(self.state(self.END), "passed")
        self.assertEqual(self.state(failure + self.END), "failed")
        self.assertEqual(self.state(self.END.replace("0001_a", "0001_ab")), "failed")

    def test_a_part_that_did_not_run_does_not_pass(self):
        self.assertEqual(self.state("[ part:3: PASS (1s) ]\n" + self.END, "part"), "passed")
        self.assertEqual(self.state("[ part_2:3: PASS (1s) ]\n" + self.END, "part"), "skipped")

    def test_only_counted_tests_of_the_table_run(self):
        table = Table(librdkafka.TABLE)
        known = {name.split()[0]: "default" for names in table.units.values() for name in names}
        runs = librdkafka.plan(table, known, ["0019", "0126"])
        self.assertEqual([run.part for run in runs], ["do_test_list_groups"])
        with self.assertRaises(Unknown):
            librdkafka.plan(table, known | {"0019_new": "default"}, ["0019"])


class S3Tests(unittest.TestCase):
    def test_each_test_that_does_not_pass_is_in_one_group(self):
        states = {"test_copy_enc[sse-kms-1]": "failed", "test_sse_kms_a": "skipped"}
        states |= {"test_sse_kms_b": "passed", "test_read_through_new": "failed"}
        seen = [{"unit": "test_s3.py", "test": n, "state": state} for n, state in states.items()]
        table, head = Table(s3_tests.TABLE), s3_tests.GROUPS_HEAD
        self.assertEqual(s3_tests.unexplained(table, seen), seen[-1:])
        with tempfile.NamedTemporaryFile() as file:
            page = pathlib.Path(file.name)
            page.write_text(f"{head}| 9 | old |\n\nrest\n")
            s3_tests.record_groups(page, table, seen)
            rows = f"| 2 | {table.reasons['kms']} |\n| 1 | {s3_tests.UNEXPLAINED} |\n"
            self.assertEqual(page.read_text(), f"{head}{rows}\nrest\n")


class Tables(unittest.TestCase):
    def test_figures_go_into_the_row_of_their_suite(self):
        with tempfile.NamedTemporaryFile() as file:
            page = pathlib.Path(file.name)
            page.write_text("| a | 1.0 | 1 | 2 | why |\n| ab | 2.0 | 3 | 4 | why |\n")
            record(page, "a", 1000, 1001)
            wanted = "| a | 1.0 | 1,000 | 1,001 | why |\n| ab | 2.0 | 3 | 4 | why |\n"
            self.assertEqual(page.read_text(), wanted)

    def test_the_tables_can_be_read_and_name_their_reasons(self):
        for path in sorted(pathlib.Path(__file__).parent.glob("*.txt")):
            table = Table(path)
            self.assertTrue(table.units)
            self.assertLessEqual({*table.whole.values(), *table.excluded()}, {*table.reasons})


if __name__ == "__main__":
    unittest.main()
