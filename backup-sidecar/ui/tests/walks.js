// `node walks.js NAME URL`: uses the page as a person does, and prints the commands that it copies.
// backup-sidecar/tests/commands/ui.rs fills the stores, starts the server and runs those commands.

import assert from "node:assert/strict";
import { counted, withPage } from "./browser.js";

/** @import { Page } from "playwright-core" */

const MARKUP = "<img src=x onerror=alert(1)>";
const NARROW = { viewport: { width: 360, height: 720 }, colorScheme: /** @type {const} */ ("dark") };

/** @type {Record<string, (page: Page) => Promise<void>>} */
const WALKS = {
  async spike(page) {
    /** @type {string[]} */
    const asked = [];
    page.on("request", (request) => asked.push(request.url()));
    await clickSpike(page);
    await shows(page, "#key-list .total", /122 deleted/);
    assert.equal(await page.getByLabel("Prefix").inputValue(), "/shop/");
    await page.getByRole("button", { name: /^cart\/.*120 deleted/ }).click();
    await shows(page, "#key-list .total", /120 deleted/);
    await copy(page, "put-back");

    await page.getByRole("button", { name: "Up one level" }).click();
    await page.getByRole("button", { name: MARKUP }).click();
    await shows(page, '.version[aria-pressed="true"]', /deleted/);
    assert.deepEqual(await page.locator(".version .change").allInnerTexts(), ["deleted", "changed"]);
    await copy(page, "put-back-key");
    await shows(page, "#put-back code", /--only-deletions --prefix \/shop\/ /);
    assert.deepEqual(asked.filter((url) => url.includes("api/value")), []);
    assert.doesNotMatch(await page.content(), /hunter/);

    await page.getByRole("button", { name: "Show values" }).click();
    await shows(page, ".diff", /hunter3/);
    assert.deepEqual(await page.locator(".line.removed").allInnerTexts(), [MARKUP, "password: hunter3"]);
    // The value before this change is only in the backup.
    await page.locator(".version", { hasText: "changed" }).click();
    await shows(page, ".line.added", /^password: hunter3$/);
    assert.deepEqual(await page.locator(".line").allInnerTexts(), [MARKUP, "password: hunter2", "password: hunter3"]);
    assert.equal(await page.locator("main img").count(), 0);

    await page.getByRole("button", { name: String.raw`\xff\n\'$(id)` }).click();
    await shows(page, "#values", /Values are hidden/);
    await copy(page, "put-back-key");

    // The selection stays.
    for (const renew of [() => page.reload(), () => page.getByRole("button", { name: "Refresh" }).click()]) {
      await Promise.all([page.waitForResponse(/api\/versions/), renew()]);
      await shows(page, "#put-back-key code", /\\xff/);
    }
    const age = await page.locator("#facts").innerText();
    await page.waitForFunction((earlier) => document.getElementById("facts")?.innerText !== earlier, age);
  },

  async mostDeletes(page) {
    await counted(page);
    await page.locator("#largest").click();
    await copyWithKeys(page);
  },

  async allChanges(page) {
    await counted(page);
    await dragAcross(page, "#writes");
    await copyWithKeys(page);
  },

  async allDeletes(page) {
    await counted(page);
    await dragAcross(page, "#deletes");
    await copyWithKeys(page);
  },

  async slowDeletion(page) {
    await counted(page);
    await page.locator("#largest").click();
    await page.getByRole("button", { name: "Show more" }).click();
    await shows(page, "#key-list .key", /^lockleased1 deleted$/);
    await page.locator("#put-back").waitFor();
    await page.keyboard.press("Tab");
    assert.equal(await page.locator("#put-back button:focus").count(), 1, "Copy does not follow the list");
    await copyWithKeys(page);
  },

  async restored(page) {
    await counted(page);
    await shows(page, "#gaps .restored", /etcd was restored or replaced/);
    await shows(page, "#gaps .missing", /revision 4 is missing from the log/);
    await shows(page, "#gaps .damaged", /revision 6 is damaged in the log/);
    assert.deepEqual([await page.locator(".gap.missing").count(), await page.locator(".restore").count()], [1, 1]);
    await dragAcross(page, "#writes");
    await shows(page, "#key-list .notice", /revision 4 is missing/);
    await shows(page, "#commands .notice", /both sides of a restore or of a hole/);
    await page.getByRole("button", { name: "/fig" }).click();
    await shows(page, "#version-list", /etcd was restored or replaced/);
    // Both histories have revision 3.
    const versions = page.locator(".version", { hasText: /revision 3$/ });
    await page.getByRole("button", { name: "Show values" }).click();
    for (const [index, value] of ["new 3", "old 3"].entries()) {
      await versions.nth(index).click();
      await shows(page, ".line.added", new RegExp(`^${value}$`));
      await copy(page, "restore");
    }
    assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page scrolls sideways");
  },

  async backupsOnly(page) {
    await shows(page, "#notices", /no change log.*spec\.backup\.changeLog/);
    await shows(page, "#facts", /Last drill\s*passed/);
    assert(await page.locator("#timeline").isHidden());
    await page.getByRole("button", { name: "drill passed" }).click();
    await copy(page, "restore");
  },

  async installation(page) {
    await shows(page, "#notices", /no change log.*changeLog\.enabled/);
    assert.doesNotMatch(await page.locator("#facts").innerText(), /drill/i);
    await page.getByRole("button", { name: "drill passed" }).click();
    await shows(page, "#restore", /prints the steps.*changes nothing/);
    await copy(page, "restore");
  },

  async deletedObject(page) {
    await clickSpike(page);
    await page.getByRole("button", { name: "/registry/secrets/shop/db" }).click();
    await shows(page, "#deleted code", /put-back --deleted secrets\/db --object-namespace shop --encryption-config /);
    await shows(page, "#put-back-key code", /put-back \/registry\/secrets\/shop\/db --revert \d+ (--backup \S+ )?--encryption-config /);
    await copy(page, "deleted");
    await page.getByRole("button", { name: "Show values" }).click();
    await shows(page, ".line.removed", /^kind: Secret$/);

    await page.getByRole("button", { name: "Show what fills it" }).click();
    await shows(page, "#usage .legend", /3 live keys/);
    await shows(page, "#usage-source", /Later changes are not counted/);
    await shows(page, "#usage .notice code", /^etcd-backup-sidecar once --cluster kv /);
  },

  async file(page) {
    await shows(page, "#usage .legend", /402 live keys.*1,100 old revisions/);
    await shows(page, "#usage .helps", /^Compacting would help/);
    assert.equal(await page.locator("#timeline:visible, #backups:visible, .notice").count(), 0);
    await page.getByRole("button", { name: /^pods/ }).click();
    await page.getByRole("button", { name: /^shop.*100 keys/ }).click();
    await shows(page, "#usage-groups .row", /^\/registry\/pods\/shop\/web-17.*1 key.*live.*old$/);
    assert.deepEqual(await page.locator("#trail button").allInnerTexts(), ["All keys", "pods", "shop"]);

    await page.getByRole("button", { name: "All keys" }).click();
    await page.getByRole("button", { name: "Prefix" }).click();
    await page.getByRole("button", { name: /^\/ ?401 keys/ }).click();
    await page.locator("#usage-groups").getByText(MARKUP).waitFor();
    assert.equal(await page.locator("main img").count(), 0);
    assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page scrolls sideways");
  },

  async keyMissing(page) {
    await shows(page, "#progress .notice", /deletes are not shown.*needs the key.*--key-file/);
    await dragAcross(page, "#writes");
    await shows(page, "#key-list .error", /needs the key/);
  },

  async empty(page) {
    await shows(page, "#notices", /holds no backup of kv; check the store's URL/);
    console.log(await page.locator("#notices code").first().innerText());
    assert(await page.locator("#timeline").isHidden());
  },
};

/**
 * @param {Page} page
 * @param {string} selector
 * @param {RegExp} hasText
 */
const shows = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();

/**
 * Finds the bar of deletes by its pixels.
 * @param {Page} page
 */
async function clickSpike(page) {
  await counted(page);
  const found = await page.waitForFunction(() => {
    const canvas = /** @type {HTMLCanvasElement} */ (document.querySelector("#deletes canvas"));
    const middle = canvas.getContext("2d")?.getImageData(0, Math.floor(canvas.height / 2), canvas.width, 1).data ?? [];
    const isRed = (/** @type {number} */ x) => (middle[4 * x] ?? 0) > 2 * (middle[4 * x + 1] ?? 0);
    const red = [...Array(canvas.width).keys()].filter(isRed);
    return red[Math.floor(red.length / 2)];
  });
  await page.locator("#deletes").click({ position: { x: (await found.jsonValue()) ?? 0, y: 60 } });
}

/**
 * @param {Page} page
 * @param {string} selector
 */
async function dragAcross(page, selector) {
  const box = await page.locator(selector).boundingBox();
  assert(box);
  await page.mouse.move(box.x + 5, box.y + box.height / 2);
  await page.mouse.down();
  await page.mouse.move(box.x + box.width, box.y + box.height / 2, { steps: 3 });
  await page.mouse.up();
}

/**
 * @param {Page} page
 * @param {"deleted" | "put-back" | "put-back-key" | "restore"} name
 */
async function copy(page, name) {
  await page.locator(`#${name} button`).click();
  await shows(page, `#${name} button`, /Copied/);
  const copied = await page.evaluate(() => navigator.clipboard.readText());
  assert.equal(copied, await page.locator(`#${name} code`).innerText());
  console.log(copied);
}

/**
 * Copies the command for the listed changes, and then prints every key in the list and below it.
 * @param {Page} page
 */
async function copyWithKeys(page) {
  await copy(page, "put-back");
  const input = page.getByLabel("Prefix");
  const prefixes = [await input.inputValue()];
  for (const prefix of prefixes) {
    await input.fill(prefix);
    await input.press("Enter");
    await page.locator("#key-list .total").waitFor();
    for (const more of await page.locator("#key-list .more").all()) await more.click();
    await page.locator("#key-list .total").waitFor();
    for (const name of await page.locator("#key-list .key code").allInnerTexts()) console.log(prefix + name);
    for (const name of await page.locator("#key-list .prefix code").allInnerTexts()) prefixes.push(prefix + name.slice(0, -1));
  }
}

const [name = "", url = ""] = process.argv.slice(2);
const walk = WALKS[name];
assert(walk, `there is no walk ${name}`);
await withPage(url, ["restored", "file"].includes(name) ? NARROW : {}, async (page) => {
  await page.goto(url);
  await walk(page);
});
