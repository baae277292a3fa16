// A worker that reads /v1/events once for all pages of a node, because a browser opens only six
// connections to it. Pages share a stream only if they have the same credentials. EventSource
// cannot send a password, so this reads the stream with fetch.
//   from a page: { credentials, wanted }
//   to a page:   { connection: "open", events }, or { connection: "lost" or "locked", trouble }
import { request } from "./api.js";

const SILENCE_MS = 6e3;
const RETRY_MS = 1e3;

const streams = new Map(); // by credentials: { pages, abort }

async function read(credentials, abort, tell) {
  let watchdog = setTimeout(() => abort.abort(), SILENCE_MS);
  const response = await request("v1/events", { credentials, signal: abort.signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    clearTimeout(watchdog);
    watchdog = setTimeout(() => abort.abort(), SILENCE_MS);
    const blocks = (rest + piece.value).split("\n\n");
    rest = blocks.pop();
    const events = blocks
      .map((block) => /event: (\w+)\ndata: ([^\n]*)/.exec(block))
      .filter(Boolean)
      .map(([, name, data]) => [name, JSON.parse(data)]);
    tell({ connection: "open", events });
  }
}

// Each start repeats the history, which a page that has just joined needs.
async function restart(credentials, pages) {
  streams.get(credentials)?.abort.abort();
  const abort = new AbortController();
  streams.set(credentials, { pages, abort });
  const current = () => streams.get(credentials)?.abort === abort;
  const tell = (message) => {
    if (current()) for (const page of pages) page.postMessage(message);
  };
  const error = await read(credentials, abort, tell).catch((thrown) => thrown);
  const locked = error?.code === "NOAUTH" || error?.code === "WRONGPASS";
  tell({ connection: locked ? "locked" : "lost", trouble: error?.status ? error.message : "" });
  if (!locked) setTimeout(() => current() && restart(credentials, pages), RETRY_MS);
  else if (current()) streams.delete(credentials);
}

function leave(page) {
  for (const [credentials, { pages, abort }] of streams) {
    pages.delete(page);
    if (pages.size > 0) continue;
    streams.delete(credentials);
    abort.abort();
  }
}

function serve(page) {
  page.onmessage = ({ data: { credentials, wanted } }) => {
    leave(page);
    if (wanted) restart(credentials, new Set(streams.get(credentials)?.pages).add(page));
  };
}

if ("onconnect" in self) self.onconnect = ({ ports }) => serve(ports[0]);
else serve(self);
