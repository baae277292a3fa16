// The buckets, and the files and folders in one of them.
import { look, runIn } from "./api.js";
import { bytesOf, shown } from "./bytes.js";
import { h, redraw } from "./dom.js";
import { count, sentence, size } from "./format.js";
import { Pager } from "./pager.js";
import {
  actions,
  attempt,
  button,
  card,
  dialog,
  empty,
  facts,
  field,
  heading,
  input,
  notice,
  table,
} from "./parts.js";

const REFRESH_MS = 2e3;
const ROWS = 25;
const DOWNLOAD_MOST = 16 << 20; // the bytes of one FILE.GET

const run = runIn(0);
const pager = new Pager("FILE.BUCKETS", ROWS);
// It is fetched only while this page is open. `trail` has the prefix and the place of each page of
// files that led to the one in view.
const known = { buckets: null, totals: null, trail: [], page: null };
let [trouble, due, round, isInUse] = ["", 0, 0, false];

// The first command would create the keyspace, so the page waits until a client has done that.
async function readBuckets() {
  isInUse ||= (await look("keyspace")).keyspaces.some(({ name }) => name === "@files");
  return isInUse ? pager.read() : [];
}

// The answers of a refresh are dropped if another one has begun meanwhile.
async function refresh() {
  const own = ++round;
  due = Number.POSITIVE_INFINITY;
  const place = known.trail.at(-1);
  const listed = readBuckets();
  const [buckets, page, totals] = await Promise.allSettled([
    listed,
    place && run("FILE.LIST", place.prefix, "AFTER", place.after, "COUNT", ROWS),
    listed.then(() => isInUse && run("FILE.STATS")), // only for users who may read all keys
  ]);
  if (own !== round) return;
  known.buckets = buckets.value ?? known.buckets;
  known.page = page.value ?? known.page;
  known.totals = totals.value;
  trouble = (buckets.reason ?? page.reason)?.message ?? "";
  due = Date.now() + REFRESH_MS;
  redraw();
}

function go(trail) {
  Object.assign(known, { trail, page: null });
  return refresh();
}
const open = (prefix, after = "") => go([...known.trail, { prefix, after }]);

const create = () =>
  dialog({
    title: "Create a bucket",
    verb: "Create",
    body: field("Name", input("name", { placeholder: "photos" }), "Lower-case letters and digits."),
    async submit({ name }) {
      const isNew = await run("FILE.CREATE", name.trim());
      await refresh();
      return isNew ? `Created the bucket ${name}.` : `The bucket ${name} already exists.`;
    },
  });

const remove = (command, name, warning) =>
  dialog({
    title: `Delete ${shown(name)}`,
    verb: "Delete",
    danger: true,
    body: h("p", warning),
    async submit() {
      await run(command, name);
      if (command === "FILE.DROP") await go([]);
      else await refresh();
      return `Deleted ${shown(name)}.`;
    },
  });

// The type keeps a browser from running a stored page.
async function download({ path, version }) {
  const content = bytesOf(await run("FILE.GET", path, "VERSION", version));
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: shown(path, 2000).split("/").at(-1) }).click();
  URL.revokeObjectURL(href);
}

const stored = (value) => h("code.stored", shown(value));
const small = (text, name, work) =>
  button(text, work, { kind: "small", label: `${text} ${shown(name)}` });

const arrivalLine = ({ prefix, queue }) => h("div", stored(prefix), " to ", stored(queue));
const eventLine = ({ prefix, suffix, kind, target }) =>
  h("div", stored(prefix), "*", stored(suffix), ` to ${kind} `, stored(target));

const bucketRow = ({ name, files, bytes, arrivals, notifications = [] }) => [
  stored(name),
  count(files),
  size(bytes),
  arrivals.length + notifications.length
    ? [...arrivals.map(arrivalLine), ...notifications.map(eventLine)]
    : "–",
  actions(
    small("Open", name, () => go([{ prefix: `${name}/`, after: "" }])),
    small("Delete", name, () => remove("FILE.DROP", name, "The bucket must be empty.")),
  ),
];

const folderRow = (path) => [
  stored(path),
  "folder",
  "–",
  actions(small("Open", path, () => open(path))),
];

const fileRow = (file) => [
  stored(file.path),
  size(file.bytes),
  new Date(file.modified_ms).toISOString(),
  actions(
    file.bytes <= DOWNLOAD_MOST && small("Download", file.path, () => download(file)),
    small("Delete", file.path, () =>
      remove("FILE.DELETE", file.path, "Without versioning, this cannot be undone."),
    ),
  ),
];

function filesCard({ trail, page }) {
  const { prefix } = trail.at(-1);
  const rows = page ? [...page.folders.map(folderRow), ...page.files.map(fileRow)] : [];
  return card(
    `Files in ${shown(prefix)}`,
    actions(
      button("Back", () => go(trail.slice(0, -1))),
      button("Next", () => open(prefix, page.next), { label: "Next files", off: !page?.next }),
    ),
    rows.length > 0 && table("List of files", ["Path", "Size", "Stored", "Actions"], rows),
    page && rows.length === 0 && empty("This folder has no files", "Try asterias file put."),
    page?.files.some(({ bytes }) => bytes > DOWNLOAD_MOST) &&
      h("p", "To download a file of more than 16 MiB, use asterias file get."),
  );
}

function bucketsCard({ buckets, totals }) {
  const columns = ["Name", "Files", "Size", "Notifications", "Actions"];
  const onsubmit = attempt((event) => open(new FormData(event.target).get("prefix")));
  return card(
    "Buckets",
    pager.buttons("buckets", refresh),
    totals &&
      facts({
        "All files": `${count(totals.files)}, of ${size(totals.bytes)}`,
        "Unfinished uploads": count(totals.uploads),
        "Waiting for cleanup": count(totals.garbage),
        "Notifications not yet queued": count(totals.arrivals),
      }),
    h(
      "form.search",
      { role: "search", onsubmit },
      field("Paths begin with", input("prefix", { placeholder: "photos/2024" })),
      h("button", "Search"),
    ),
    buckets?.length > 0 && table("List of buckets", columns, buckets.map(bucketRow)),
    buckets?.length === 0 && empty("No bucket is found", "Try asterias file bucket create photos."),
  );
}

export function filesPage() {
  if (Date.now() >= due) refresh();
  // Each part keeps its place, so that a half-typed search survives the coming of another part.
  return [
    heading("Files", "Buckets of files, also served over S3.", button("Create a bucket", create)),
    h("div", !!trouble && notice("warning", sentence(trouble))),
    h("div", known.trail.length > 0 && filesCard(known)),
    bucketsCard(known),
  ];
}
