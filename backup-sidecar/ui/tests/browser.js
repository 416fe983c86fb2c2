// Opens the page in headless Chromium.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import path from "node:path";
import { chromium } from "playwright-core";

/** Long enough for a loaded machine. */
const TIMEOUT_MS = 60_000;
const FLAGS = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"];

/**
 * Runs `use` with an empty page. Fails if the page reports an error or asks for anything outside `url`.
 * @template T
 * @param {string} url
 * @param {import("playwright-core").BrowserContextOptions} options
 * @param {(page: import("playwright-core").Page) => Promise<T>} use
 */
export async function withPage(url, options, use) {
  const executablePath = process.env.PATH?.split(path.delimiter).map((folder) => path.join(folder, "chromium")).find(existsSync);
  assert(executablePath, "chromium is not on PATH: run `cargo xtask test` once, which installs it");
  const browser = await chromium.launch({ executablePath, args: FLAGS });
  try {
    const page = await browser.newPage({ permissions: ["clipboard-read", "clipboard-write"], ...options });
    page.setDefaultTimeout(TIMEOUT_MS);
    /** @type {string[]} */
    const problems = [];
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => {
      // The page shows the server's errors itself.
      if (message.type() === "error" && !message.location().url.includes("/api/")) problems.push(message.text());
    });
    page.on("request", (request) => request.url().startsWith(url) || problems.push(`asked for ${request.url()}`));
    const result = await use(page).catch(async (/** @type {unknown} */ error) => {
      console.error(problems, await page.locator("body").innerText());
      throw error;
    });
    assert.deepEqual(problems, []);
    return result;
  } finally {
    await browser.close();
  }
}

/**
 * Waits until the server has read the whole log, and the chart shows it.
 * @param {import("playwright-core").Page} page
 */
export const counted = (page) => page.locator("#progress", { hasText: /revisions? in the log$/ }).waitFor();
