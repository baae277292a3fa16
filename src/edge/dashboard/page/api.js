// Requests to the process that served this page.
export const ROOT = new URL("..", import.meta.url); // a proxy may serve the node under any path

export let authorization = "";

// The stream of `asterias dev` needs no user, but its nodes may.
export let refusal = "";

export function useAuthorization(header) {
  refusal = "";
  authorization = header;
}

// Throws an Error with the words of the server and its `status`. It has a `code` only if the node
// itself has answered, and not a proxy.
export async function request(path, { body, signal, credentials = authorization }) {
  const response = await fetch(new URL(path, ROOT), {
    method: body ? "POST" : "GET",
    body: body && JSON.stringify(body),
    headers: {
      "Content-Type": "application/json",
      "Asterias-Page": "1", // see edge/http/gate.h
      ...(credentials && { Authorization: credentials }),
    },
    cache: "no-store",
    signal: signal ?? AbortSignal.timeout(30e3),
  }).catch(() => {
    throw new Error("The node did not answer. A change may or may not have taken effect.");
  });
  if (response.ok) return response;
  const { status } = response;
  const { detail, error, code } = await response.json().catch(() => ({}));
  throw Object.assign(new Error(detail ?? error ?? refusalOfProxy(status, body)), { status, code });
}

function refusalOfProxy(status, body) {
  const answered = `A proxy answered ${status}.`;
  if (status === 401 || status === 403) return `${answered} Reload the page to sign in there.`;
  return body ? `${answered} A change may or may not have taken effect.` : answered;
}

async function json(path, query, body, signal) {
  try {
    return (await request(`v1/${path}?${new URLSearchParams(query)}`, { body, signal })).json();
  } catch (error) {
    if (error.code === "NOAUTH" || error.code === "WRONGPASS") refusal = error.code;
    throw error;
  }
}

export const get = (path, query = {}) => json(path, query);
// For what is only shown beside other things: a refusal does not ask for a user.
export const glance = async (path) => (await request(`v1/${path}`, {})).json();
export const look = (page, query = {}) => json(`admin/${page}`, query);
export const order = (page, query, body = {}) => json(`admin/${page}`, query, body);
export const orderDev = (query) => json("dev", query, {});
const command = async (db, words) => (await json("command", { db }, words)).result;
export const runIn =
  (db) =>
  (...words) =>
    command(db, words);

// For a command that carries megabytes, which may take minutes on a slow line.
export const runLarge = async (...words) =>
  (await json("command", {}, words, AbortSignal.timeout(600e3))).result;

export async function transaction(db, commands) {
  const { results } = await json("transaction", { db }, commands);
  const failed = results.find((reply) => reply.error);
  if (failed) throw Object.assign(new Error(failed.error), { code: failed.error.split(" ")[0] });
  return results.map((reply) => reply.result);
}
