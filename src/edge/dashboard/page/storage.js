// The disks of the nodes, the codes of the buckets, and the failures that large files survive.
import { look } from "./api.js";
import { h } from "./dom.js";
import { count, millis, sentence, size } from "./format.js";
import { badge, card, crumbs, facts, heading, table, trouble } from "./parts.js";
import { Source } from "./source.js";
import { at, nameLink, stored } from "./stored.js";

const TONES = {
  serving: "good",
  draining: "note",
  full: "warning",
  failed: "critical",
  down: "critical",
};

const source = new Source(() => look("storage"), 5e3);

function censusCard({ census, counted, obstacle, seconds_left: seconds, unreadable_files: lost }) {
  const margin = census.unreadable_bytes ? 0 : (census.survives ?? 0);
  const rebuild = `${size(census.bytes_left)}, in about ${millis(1e3 * seconds)}`;
  return card(
    "Large files",
    !counted && badge("note", "being counted"),
    facts({
      Size: size(census.bytes),
      "Space on the disks": size(census.stored_bytes),
      "Further nodes that may fail": census.bytes ? count(margin) : "–",
      "Left to rebuild": census.bytes_left ? rebuild : "nothing",
      Unreadable: census.unreadable_bytes ? size(census.unreadable_bytes) : "nothing",
    }),
    obstacle && h("p", sentence(`the work waits, because ${obstacle}`)),
    lost.map((path) => h("div", stored(path))),
  );
}

const diskRow = (disk) => [
  String(disk.node),
  stored(disk.path),
  [badge(TONES[disk.state], disk.state), disk.error && [" ", disk.error]],
  ...[disk.total_bytes, disk.available_bytes].map((bytes) => (disk.path ? size(bytes) : "–")),
];
const codeRow = ({ name, code }) => [nameLink({ prefix: `${name}/` }, name), code];

const listCard = (title, columns, rows) =>
  rows.length > 0 && card(title, null, table(`List of ${title.toLowerCase()}`, columns, rows));

export function storagePage() {
  const { value: status, error } = source.get();
  return [
    crumbs([at(), "Files"]),
    heading("Storage", "Where large files lie. asterias storage set changes the code of a bucket."),
    trouble(error),
    status && [
      censusCard(status),
      listCard("Disks", ["Node", "Directory", "State", "Size", "Free"], status.disks.map(diskRow)),
      listCard("Codes", ["Bucket", "Code"], status.buckets.map(codeRow)),
    ],
  ];
}
