// Sorts the rows of a table by what a column shows, in the forms of format.js.
const UNITS = {
  ...{ B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 },
  ...{ ms: 1, s: 1e3, min: 60e3, h: 3600e3, days: 86400e3 },
};
const FIGURE = new RegExp(
  `^(-?\\d[\\d,]*(?:\\.\\d+)?)(?: (${Object.keys(UNITS).join("|")}))?(?:$|[ %/])`,
);
const { compare } = new Intl.Collator("en", { numeric: true });

// Figures come before texts, and empty cells last, in both directions.
function keyOf(text) {
  const [, digits, unit] = FIGURE.exec(text) ?? [];
  if (digits) return { rank: 0, figure: digits.replaceAll(",", "") * (UNITS[unit] ?? 1), text };
  return { rank: text === "" || text === "–" ? 2 : 1, figure: 0, text };
}

// `rows` are elements, and `direction` is a value of aria-sort.
export function sorted(rows, column, direction) {
  if (column < 0 || direction === "none") return rows;
  const sign = direction === "ascending" ? 1 : -1;
  return rows
    .map((row) => ({ row, ...keyOf(row.cells[column]?.textContent.trim() ?? "") }))
    .sort((a, b) => a.rank - b.rank || sign * (a.figure - b.figure || compare(a.text, b.text)))
    .map(({ row }) => row);
}
