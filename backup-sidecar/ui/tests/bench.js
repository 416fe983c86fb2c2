// `node bench.js URL`, for `cargo xtask bench history`: prints the seconds that the steps of a visit take, as JSON.

import { counted, withPage } from "./browser.js";

const url = process.argv[2] ?? "";

const seconds = await withPage(url, {}, async (page) => {
  let start = performance.now();
  const elapsed = () => (performance.now() - start) / 1000;
  await page.goto(url, { waitUntil: "commit" });
  // The unit is written together with the first bars.
  await page.waitForFunction(() => document.querySelector("#writes h3 span")?.textContent);
  const chart = elapsed();
  await counted(page);
  const complete = elapsed();
  start = performance.now();
  await page.locator("#largest").click();
  await page.waitForFunction(() => document.querySelector("#put-back") !== null);
  return { chart, complete, command: elapsed() };
});
console.log(JSON.stringify(seconds));
