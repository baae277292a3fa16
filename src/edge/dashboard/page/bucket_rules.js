// The policy, the lifecycle rules and the CORS rules of a bucket.
import { get } from "./api.js";
import { shown } from "./bytes.js";
import { h } from "./dom.js";
import { card, crumbs, heading, trouble } from "./parts.js";
import { Source } from "./source.js";
import { at, existing, textBlock, visit } from "./stored.js";

const ENTITIES = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

const rules = new Source((bucket) => get("file/rules", { bucket }), 10e3);

// Turns the XML that a node writes into indented lines of text, without its root.
function outline(xml) {
  const lines = [];
  let depth = -1;
  for (const [, end, name, rest, text] of xml.matchAll(/<(\/?)(\w+)([^>]*)>([^<]*)/g)) {
    const value = text.replace(/&(\w+);/g, (whole, entity) => ENTITIES[entity] ?? whole);
    if (!end && depth >= 0) lines.push("  ".repeat(depth) + name + (value.trim() && `: ${value}`));
    if (!rest.endsWith("/")) depth += end ? -1 : 1;
  }
  return lines.join("\n");
}

const rulesCard = (title, text, format = outline) =>
  card(
    title,
    null,
    text
      ? textBlock(title, format(text))
      : h("p", text === null ? "Your user may not see this." : "The bucket has none."),
  );

export function rulesPage(bucket) {
  const known = rules.get(bucket, visit);
  const found = existing(known);
  return [
    crumbs([at(), "Files"], [at({ prefix: `${bucket}/` }), shown(bucket)]),
    heading(shown(bucket), "The rules of a bucket. A client of S3 can change them."),
    trouble(known.error),
    found && [
      rulesCard("Lifecycle rules", found.lifecycle),
      rulesCard("Policy", found.policy, String),
      rulesCard("CORS rules", found.cors),
    ],
  ];
}
