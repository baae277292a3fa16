// What the pages of queues, topics, files and jobs share: stored values, rates, and dialogs.
import { bytesOf, escaped, identity, shown, unescaped } from "./bytes.js";
import { h } from "./dom.js";
import { count, rate, size } from "./format.js";
import { actions, button, dialog, field, input, select } from "./parts.js";
import { go, href, link, pageName } from "./route.js";

const CHARACTERS_SHOWN = 100e3;

export const at = (params) => href(pageName(), params);
export const stored = (value, most) =>
  value === null ? "–" : h("code.stored", shown(value, most));
export const brief = (value) => h("span.brief", stored(value));
export const nameLink = (params, name) => link(at(params), stored(name));
export const small = (text, name, work) =>
  button(text, work, { kind: "small", label: `${text} ${shown(name)}` });

// It changes whenever a link is followed, so it makes a Source read once for each visit.
export let visit = 0;
addEventListener("hashchange", () => visit++);

// Goes to another thing of this page, as a link does.
export function goTo(params, options) {
  visit++;
  go(at(params), options);
  scrollTo(0, 0);
}

// The value of a Source, unless the thing has been deleted since.
export const existing = ({ value, error }) => (error?.code === "NOTFOUND" ? undefined : value);

// Turns counters into rates, by the counters of the refresh before.
export class Rates {
  #known = new Map();

  // `counters` has pairs of a name and a value.
  measure(counters) {
    const now = performance.now();
    const next = (old, value) => {
      const passed = now - old?.now;
      if (passed < 1e3) return old;
      const perSecond = passed < 10e3 ? (Math.max(0, value - old.value) * 1e3) / passed : undefined;
      return { value, now, perSecond };
    };
    const named = counters.map(([name, value]) => [identity(name), value]);
    this.#known = new Map(named.map(([name, value]) => [name, next(this.#known.get(name), value)]));
  }

  perSecond(name) {
    return this.#known.get(identity(name))?.perSecond;
  }

  of(name) {
    const perSecond = this.perSecond(name);
    return perSecond === undefined ? "–" : rate(perSecond);
  }
}

// Indents JSON without parsing its numbers, which would round the large ones.
function indented(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, 20))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if ("{[,".includes(token)) return token + line();
    if ("}]".includes(token)) return line() + token;
    return token === ":" ? ": " : token.trim();
  });
}

// Text keeps its lines and backslashes. Other control characters are shown as escapes.
export const readable = (text) =>
  text.replaceAll("\r\n", "\n").replace(/[^\P{Cc}\n\t]|\p{Bidi_Control}/gu, escaped);

export function textBlock(label, value) {
  const isWhole = typeof value === "string" && value.length <= CHARACTERS_SHOWN;
  const text = isWhole ? readable(indented(value)) : shown(value, CHARACTERS_SHOWN);
  return h("pre.stored", { tabindex: 0, role: "group", "aria-label": label }, text);
}

// The type keeps a browser from running a stored page.
export function save(name, parts) {
  const address = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  h("a", { href: address, download: name }).click();
  URL.revokeObjectURL(address);
}

// A dialog that only shows something.
export function sheet(title, body, ...tools) {
  const close = button("Close", () => box.close());
  const box = h(
    "dialog.sheet",
    { "aria-label": title },
    h("div.stack", h("h2", title), body, actions(tools, close)),
  );
  box.onclose = () => box.remove();
  document.body.append(box);
  box.showModal();
}

// Shows a message or a record. `details` precede its value, which may be null.
export function showValue(title, fileName, value, ...details) {
  if (value === null) return sheet(title, [details, h("p", "This is a tombstone, with no value.")]);
  const bytes = bytesOf(value);
  const download = button(`Download (${size(bytes.length)})`, () => save(fileName, [bytes]));
  sheet(title, [details, textBlock("Value", value)], download);
}

export const textArea = (name, rows, text = "", placeholder = undefined) =>
  h("textarea", { name, rows, placeholder, spellcheck: "false" }, text);

export const valueFields = (label) => [
  field(label, textArea("value", 6)),
  field(
    "Encoding",
    select("encoding", [
      ["text", "text"],
      ["escaped", "text with escapes such as \\xff"],
      ["base64", "Base64"],
    ]),
  ),
];

// The bytes of valueFields().
export function valueIn({ value, encoding }) {
  if (encoding !== "base64") return encoding === "text" ? value : unescaped(value);
  try {
    return { base64: btoa(atob(value.replaceAll("-", "+").replaceAll("_", "/"))) };
  } catch {
    throw new Error("The text is not Base64. Correct it, or choose another encoding.");
  }
}

// Reads lines of the form NAME=VALUE or NAME: VALUE.
export const pairsIn = (text) =>
  text
    .split("\n")
    .filter((line) => line.trim())
    .map((line) => {
      const match = /^([^=:]+)[=:](.*)$/s.exec(line);
      if (!match) throw new Error(`The line "${shown(line, 60)}" is not of the form name=value.`);
      return [match[1].trim(), match[2].trim()];
    });

// The words of an option, or none if its field is empty.
export const option = (word, text, read = (typed) => typed) =>
  text.trim() ? [word, read(text.trim())] : [];

export function wholeNumber(text) {
  if (/^\d+$|^\d{1,3}([,_ ]\d{3})+$/.test(text)) return text.replace(/\D/g, "");
  throw new Error(`"${text}" is not a whole number. Write it like ${count(10000)}.`);
}

export const confirmDanger = (verb, title, warning, submit) =>
  dialog({ title, verb, danger: true, body: h("p", warning), submit });

// For what deletes much at once. The user has to type `name`, or "delete" if that is hard to type.
export function confirmByName(verb, title, name, body, submit) {
  const word = typeof name === "string" && /^[!-~]{1,60}$/.test(name) ? name : "delete";
  dialog({
    title,
    verb,
    danger: true,
    body: [body, field("Confirmation", input("confirmation"), `Type ${word} to confirm.`)],
    submit(values) {
      if (values.confirmation.trim() !== word) throw new Error(`Type ${word} to confirm.`);
      return submit(values);
    },
  });
}
