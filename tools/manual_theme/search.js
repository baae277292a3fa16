// Searches the sections and named table rows of search_index.js, which tools/manual.py writes.
// A result contains every word of the query. Words are not split or stemmed, because most queries
// are names such as `--cache`, `node-down` or `QUEUE.PUT`.
const RESULTS_MAX = 40;
const EXCERPT_LENGTH = 220;

const root = new URL(".", document.currentScript.src);
const input = document.querySelector("input[type=search]");
const results = document.querySelector(".results");
const article = document.querySelector("article");

function element(name, properties, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

// The index is large, so it is loaded only for a search.
let index;
function loadIndex() {
  index ??= new Promise((resolve, reject) => {
    const src = new URL("search_index.js", root);
    const onload = () => resolve(window.searchIndex);
    document.head.append(element("script", { src, onload, onerror: reject }));
  });
  return index;
}

// Returns 0 unless the target has all words.
function score({ page, title, text }, words) {
  const [inPage, inTitle, inText] = [page, title, text].map((part) => part.toLowerCase());
  const phrase = words.join(" ");
  let sum = inTitle === phrase.replace(/^-+/, "") ? 50 : 0;
  if (words.length > 1 && `${inTitle} ${inText}`.includes(phrase)) sum += 10;
  for (const word of words) {
    const mentions = Math.min(inText.split(word).length - 1, 5);
    const points = 8 * inTitle.includes(word) + 4 * inPage.includes(word) + mentions;
    if (points === 0 && inTitle !== word.replace(/^-+/, "")) return 0;
    sum += points;
  }
  return sum;
}

function find(pages, words) {
  return pages
    .flatMap(([url, page, targets]) =>
      targets.map(([anchor, title, text]) => ({ url: `${url}#${anchor}`, page, title, text })),
    )
    .map((target) => ({ ...target, points: score(target, words) }))
    .filter(({ points }) => points > 0)
    .sort((a, b) => b.points - a.points);
}

function resultItem({ url, page, title, text }, words) {
  const start = Math.max(text.toLowerCase().indexOf(words[0]) - EXCERPT_LENGTH / 4, 0);
  const end = start + EXCERPT_LENGTH;
  const excerpt = `${start > 0 ? "…" : ""}${text.slice(start, end)}${end < text.length ? "…" : ""}`;
  // A link into the open page loads nothing, so the results have to make way for it.
  const link = { href: new URL(url, root), onclick: () => showResults(false) };
  const name = title === page ? page : `${page}: ${title}`;
  return element("li", {}, element("a", link, name), element("p", {}, excerpt));
}

function showResults(isShown) {
  results.hidden = !isShown;
  article.hidden = isShown;
}

async function search() {
  const pages = await loadIndex().catch(() => null);
  const words = input.value.toLowerCase().split(/\s+/).filter(Boolean);
  showResults(words.length > 0);
  if (words.length === 0) return;
  const found = find(pages ?? [], words);
  const count = `${found.length} ${found.length === 1 ? "result" : "results"}`;
  results.replaceChildren(
    element("h1", {}, pages ? count : "The index did not load. Reload the page."),
    element("ol", {}, ...found.slice(0, RESULTS_MAX).map((target) => resultItem(target, words))),
  );
  scrollTo(0, 0);
}

input.addEventListener("input", search);
input.addEventListener("keydown", ({ key }) => key === "Enter" && search());
document.querySelector("nav").addEventListener("click", ({ target }) => {
  if (target.closest("a")) showResults(false);
});
