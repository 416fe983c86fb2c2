// `node picture.js`: redraws docs/ui.png. It logs two minutes of sample writes to a real etcd, with one mass deletion, and
// then opens the page. etcd, etcd-backup-sidecar and chromium must be on PATH. The page prefers the fonts Inter and JetBrains Mono.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { counted, withPage } from "./browser.js";

const PICTURE = fileURLToPath(new URL("../../../docs/ui.png", import.meta.url));
/** Unusual ports, so that no other etcd gets the sample writes. */
const [CLIENT_URL, PEER_URL] = ["http://127.0.0.1:23791", "http://127.0.0.1:23801"];
const [SECONDS, DELETED_AT, BACKUP_EVERY] = [120, 85, 30];
const TIMEOUT_MS = 10 * 60_000;
/** The number of keys in each folder of the deleted prefix. */
const SHOP = { carts: 38, customers: 64, orders: 91, products: 52 };

const folder = await mkdtemp(path.join(tmpdir(), "picture-"));
const store = path.join(folder, "store");
const archive = ["--store", store, "--namespace", "shop", "--cluster", "kv", "--uid", "sample"];
/** @type {(() => Promise<unknown>)[]} */
const stops = [];

/**
 * @param {string} program
 * @param {string[]} flags
 */
function start(program, ...flags) {
  const child = spawn(program, flags, { cwd: folder, env: { PATH: process.env.PATH }, stdio: ["pipe", "pipe", "inherit"], timeout: TIMEOUT_MS });
  const closed = once(child, "close");
  stops.unshift(() => {
    child.kill();
    return closed;
  });
  return child;
}

/**
 * @param {"put" | "deleterange"} method
 * @param {Record<string, string>} fields
 */
async function write(method, fields) {
  const body = JSON.stringify(Object.fromEntries(Object.entries(fields).map(([name, text]) => [name, btoa(text)])));
  const response = await fetch(`${CLIENT_URL}/v3/kv/${method}`, { method: "POST", body, signal: AbortSignal.timeout(TIMEOUT_MS) });
  assert(response.ok, await response.text());
}

async function fillShop() {
  for (const [name, count] of Object.entries(SHOP)) {
    for (let index = 0; index < count; index++) await write("put", { key: `/shop/${name}/${index}`, value: "sample" });
  }
}

async function logSampleWrites() {
  await fillShop();
  const follow = start("etcd-backup-sidecar", "follow", ...archive, "--endpoints", CLIENT_URL, "--max-loss", "1s");
  for (let second = 1; second <= SECONDS; second++) {
    await sleep(1000 - (Date.now() % 1000));
    assert.equal(follow.exitCode, null, "follow has exited");
    const sessions = 22 + 9 * Math.sin(second / 14) + 3 * Math.sin(second / 3) + 5 * Math.random();
    for (let session = 0; session < sessions; session++) await write("put", { key: `/sessions/${session}`, value: "active" });
    if (second === DELETED_AT) await write("deleterange", { key: "/shop/", range_end: "/shop0" });
    else await write("deleterange", { key: "/sessions/4", range_end: `/sessions/${5 + (second % 5)}` });
    if (second % BACKUP_EVERY === 0 && second < SECONDS) start("etcd-backup-sidecar", "once", ...archive, "--endpoints", CLIENT_URL);
  }
}

/** Only the operator's drills leave a record in the store, so this writes a sample. */
async function recordDrill() {
  const backups = path.join(store, "v1/shop/kv/sample/snapshots");
  const [, time] = (await readdir(backups)).sort();
  assert(time, "too few backups were taken");
  await writeFile(path.join(backups, time, `proven-${time}.json`), "{}");
}

/** @param {string} url */
async function draw(url) {
  await withPage(url, { viewport: { width: 1200, height: 1200 }, deviceScaleFactor: 1.5 }, async (page) => {
    await page.goto(url);
    await counted(page);
    assert.equal(await page.locator("#gaps li").count(), 0, "the log has holes");
    await page.locator("#largest").click();
    await page.locator("#put-back", { hasText: "--prefix /shop/" }).waitFor();
    await page.mouse.move(0, 0);
    const undo = await page.locator("#undo").boundingBox();
    assert(undo);
    await page.screenshot({ path: PICTURE, clip: { x: 0, y: 0, width: 1200, height: undo.y + undo.height + 10 } });
  });
}

try {
  await mkdir(store);
  const etcd = start("etcd", "--listen-client-urls", CLIENT_URL, "--advertise-client-urls", CLIENT_URL, "--listen-peer-urls", PEER_URL, "--log-level", "fatal", "--unsafe-no-fsync");
  await sleep(5000);
  assert.equal(etcd.exitCode, null, "etcd did not start");
  await logSampleWrites();
  await recordDrill();
  const server = start("etcd-backup-sidecar", "ui", ...archive, "--plugin-command", "kubectl etcd -n shop");
  const printed = await once(server.stdout, "data", { signal: AbortSignal.timeout(TIMEOUT_MS) });
  await draw(String(printed[0]).trim());
} finally {
  for (const stop of stops) await stop();
  await rm(folder, { recursive: true });
}
