// How each type of value is read and changed. A row has one cell for each of `columns`.
//   length:  the words of the command that returns the size, without the key
//   page:    reads rows from a cursor, and returns the next cursor ("0" at the end) and the rows
//   current: reads the last cell of a row again, or returns null if the row is gone
//   add, change, remove:    the commands of one transaction. A single command answers null or 0 if
//            the row was not there, or if it was there and should not be; it has then done nothing
//   create:  takes the place of `add` for a new key
// A type without `add` can only be read.
import { shown } from "./bytes.js";

const PAGE = 100;

const pairs = (flat) => flat.flatMap((first, i) => (i % 2 ? [] : [[first, flat[i + 1]]]));
const range = (from) => [from, String(Number(from) + PAGE - 1)];
const after = (from, rows) => [rows.length < PAGE ? "0" : String(Number(from) + PAGE), rows];
const documentAt = (run, key) =>
  run("JSON.GET", key, "INDENT", "  ", "NEWLINE", "\n", "SPACE", " ");

export const TYPES = {
  string: {
    columns: ["Value"],
    unit: "byte",
    length: ["STRLEN"],
    page: async (run, key) => ["0", [[(await run("GET", key)) ?? ""]]],
    current: (run, key) => run("GET", key),
    add: (key, [value]) => [["SET", key, value, "NX"]],
    change: (key, [value]) => [["SET", key, value, "XX", "KEEPTTL"]],
  },
  hash: {
    columns: ["Field", "Value"],
    unit: "field",
    length: ["HLEN"],
    async page(run, key, cursor) {
      const [next, flat] = await run("HSCAN", key, cursor, "COUNT", String(PAGE));
      return [next, pairs(flat)];
    },
    current: (run, key, [field]) => run("HGET", key, field),
    add: (key, row) => [["HSETNX", key, ...row]],
    change: (key, row) => [["HSETEX", key, "FXX", "KEEPTTL", "FIELDS", "1", ...row]],
    remove: (key, [field]) => [["HDEL", key, field]],
  },
  list: {
    columns: ["Index", "Value"],
    unit: "element",
    length: ["LLEN"],
    async page(run, key, from) {
      const values = await run("LRANGE", key, ...range(from));
      return after(
        from,
        values.map((value, i) => [String(Number(from) + i), value]),
      );
    },
    current: (run, key, [index]) => run("LINDEX", key, index),
    create: (key, [value]) => [["RPUSH", key, value]],
    add: (key, [value]) => [["RPUSHX", key, value]],
    change: (key, row) => [["LSET", key, ...row]],
    remove(key, [index]) {
      // No command removes by index, and the same value may stand at other places.
      const mark = `removed-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
      return [
        ["LSET", key, index, mark],
        ["LREM", key, "1", mark],
      ];
    },
  },
  set: {
    columns: ["Member"],
    unit: "member",
    length: ["SCARD"],
    async page(run, key, cursor) {
      const [next, members] = await run("SSCAN", key, cursor, "COUNT", String(PAGE));
      return [next, members.map((member) => [member])];
    },
    current: async (run, key, [member]) => ((await run("SISMEMBER", key, member)) ? member : null),
    add: (key, [member]) => [["SADD", key, member]],
    // Adding comes first: a set that is empty for a moment loses its expiry.
    change: (key, [member], [old]) => [
      ["SADD", key, member],
      ["SREM", key, old],
    ],
    remove: (key, [member]) => [["SREM", key, member]],
  },
  zset: {
    columns: ["Member", "Score"],
    unit: "member",
    length: ["ZCARD"],
    async page(run, key, from) {
      const scored = await run("ZRANGE", key, ...range(from), "WITHSCORES");
      return after(
        from,
        pairs(scored.flat()).map(([member, score]) => [member, String(score)]),
      );
    },
    current: async (run, key, [member]) => (await run("ZSCORE", key, member))?.toString() ?? null,
    add: (key, [member, score]) => [["ZADD", key, "NX", score, member]],
    change: (key, [member, score]) => [["ZADD", key, "XX", "CH", score, member]],
    remove: (key, [member]) => [["ZREM", key, member]],
  },
  "ReJSON-RL": {
    columns: ["Value"],
    unit: "byte",
    length: ["JSON.DEBUG", "MEMORY"],
    page: async (run, key) => ["0", [[(await documentAt(run, key)) ?? ""]]],
    current: documentAt,
    add: (key, [value]) => [["JSON.SET", key, "$", value, "NX"]],
    change: (key, [value]) => [["JSON.SET", key, "$", value, "XX"]],
  },
  stream: {
    columns: ["ID", "Fields"],
    unit: "entry",
    length: ["XLEN"],
    async page(run, key, last) {
      const entries = await run("XRANGE", key, `(${last}`, "+", "COUNT", String(PAGE));
      const text = (fields) =>
        pairs(fields).map((pair) => pair.map((one) => shown(one)).join(": "));
      return [
        entries.length < PAGE ? "0" : entries.at(-1)[0],
        entries.map(([id, fields]) => [id, text(fields).join(", ")]),
      ];
    },
  },
};
