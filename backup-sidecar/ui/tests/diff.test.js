import assert from "node:assert/strict";
import { test } from "node:test";
import { commonEnds, diff, fold } from "../page/diff.js";

/** @param {import("../page/diff.js").Line[]} lines */
const signed = (lines) => lines.map(({ kind, text }) => ({ same: " ", removed: "-", added: "+" })[kind] + text);

/** @type {(count: number, word: string) => string[]} */
const numbered = (count, word) => Array.from({ length: count }, (_, index) => `${word} ${index}`);

await test("lines between two changes stay unchanged", () => {
  assert.deepEqual(signed(diff("a\nb\nc\nd\n", "x\nb\nc\n")), ["-a", "+x", " b", " c", "-d"]);
});

await test("an empty value, a missing one and a last line break all differ", () => {
  assert.deepEqual(signed(diff(undefined, "")), ["+"]);
  assert.deepEqual(signed(diff("a\n", undefined)), ["-a"]);
  assert.deepEqual(signed(diff("a", "a\n")), [" a", "+"]);
});

await test("both texts can be read from their difference, also if they are too long to align", () => {
  const short = [...Array(64).keys()].map((bits) => Array.from(bits.toString(2)).join("\n"));
  const pairs = short.flatMap((before) => short.map((after) => [before, after]));
  for (const [before, after] of [...pairs, [numbered(3000, "old").join("\n"), numbered(3000, "new").join("\n")]]) {
    const lines = diff(before, after);
    const without = (/** @type {string} */ kind) => lines.flatMap((line) => (line.kind === kind ? [] : [line.text])).join("\n");
    assert.deepEqual([without("added"), without("removed")], [before, after]);
  }
});

await test("unchanged lines are folded, except three on each side of a change", () => {
  const lines = numbered(20, "line");
  const folded = fold(diff(lines.join("\n"), lines.filter((_, index) => index !== 5).join("\n")));
  const shape = folded.map((item) => (Array.isArray(item) ? item.length : item.kind));
  assert.deepEqual(shape, ["same", "same", "same", "same", "same", "removed", "same", "same", "same", 11]);
});

await test("within a line, whole words are marked", () => {
  assert.deepEqual(commonEnds('{"replicas":13,"x":1}', '{"replicas":10,"x":1}'), [12, 7]);
});
