// `node bench.js URL`, for `cargo xtask bench commands`: prints the seconds until the page has counted all changes.

import { counted, withPage } from "./browser.js";

const url = process.argv[2] ?? "";

const seconds = await withPage(url, {}, async (page) => {
  const start = performance.now();
  await page.goto(url, { waitUntil: "commit" });
  await counted(page);
  return (performance.now() - start) / 1000;
});
console.log(String(seconds));
