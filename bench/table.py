"""The table of figures: its rows, and how it is printed."""
import decimal
import os
import sys

HEAD = ("what", "Asterias", "peer", "ratio")


def machine():
    with open("/proc/cpuinfo") as f:
        model = next((l.split(":")[1].strip() for l in f if l.startswith("model name")), "?")
    load = os.getloadavg()[0]
    return "%d x %s, load %.1f before the start" % (os.cpu_count(), model, load)


def ratio_text(ratio):
    """With at least two significant digits, because the chart may invert it."""
    return "%.2f" % ratio if ratio >= 0.1 else "%#.2g" % ratio


def two_digits(number: str) -> str:
    """Rounds to two significant digits, because runs on a shared host support no more."""
    digits = decimal.Context(prec=2, rounding=decimal.ROUND_HALF_UP)
    return f"{digits.create_decimal(number.replace(',', '')):,f}"


def print_table(rows, head=HEAD):
    widths = [max(len(r[i]) for r in [head, *rows]) for i in range(len(head))]

    def line(cells):
        return "| " + " | ".join(c.ljust(w) for c, w in zip(cells, widths)) + " |"

    print(line(head))
    print("|" + "|".join("-" * (w + 2) for w in widths) + "|")
    for r in rows:
        print(line(r))


class Table:
    """Rows of cells, in the order of HEAD; each is also told when it is there."""

    def __init__(self):
        self.rows = []

    def cells(self, *cells):
        self.rows.append(list(cells))
        print("  ".join(cells), flush=True)

    def row(self, what, ours, peer=None, unit="{:,.0f}"):
        show = lambda v: "-" if v is None else unit.format(v)  # noqa: E731
        ratio = ratio_text(ours / peer) if ours is not None and peer else "-"
        self.cells(what, show(ours), show(peer), ratio)

    def missing(self, what, why):
        """A row without its figure; the reason goes to stderr."""
        self.cells(what, "not measured", "-", "-")
        print("note: %s: %s" % (what.strip(), why), file=sys.stderr)

    def compare(self, what, ours, peer, key, unit="{:,.0f}"):
        self.row(what, ours and ours.get(key), peer and peer.get(key), unit)
