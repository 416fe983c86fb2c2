// Connects the parts of the page: a period leads to keys, a key to versions, and each of them to a command.

import { ask } from "./api.js";
import { Commands } from "./commands.js";
import { Panel, byId } from "./dom.js";
import { Keys, remembered } from "./keys.js";
import { summarize } from "./summary.js";
import { Timeline } from "./timeline.js";
import { Usage } from "./usage.js";
import { Versions } from "./versions.js";

/** @type {Timeline | undefined} */
let timeline;
const notices = new Panel("notices");
const commands = new Commands();
const usage = new Usage();
const versions = new Versions(commands.forVersion.bind(commands));
const keys = new Keys(
  (listed) => {
    versions.clear();
    if (listed) commands.forList(listed);
    else commands.clear();
  },
  (key, last) => {
    commands.clearKey();
    versions.show(key, last, timeline?.hasHoles ?? false);
  },
);

/** @param {import("./api.js").Backup} backup */
const onBackup = (backup) => commands.forBackup(backup);

function refresh() {
  notices.load(timeline ? "" : "Listing the store…", async (signal) => {
    const overview = await ask("overview", {}, signal);
    commands.isPlugin = overview.isPlugin;
    commands.isInstallation = overview.isInstallation;
    const shown = summarize(overview, onBackup);
    byId("timeline").hidden = byId("details").hidden = !overview.logged;
    if (timeline) timeline.update(overview);
    else if (overview.logged) timeline = new Timeline(overview, keys.show.bind(keys), onBackup, keys.list);
    const selected = remembered();
    if (timeline && selected) {
      timeline.mark(selected.period);
      keys.open(selected);
    }
    usage.update(overview);
    notices.show(...shown);
  });
}

byId("refresh").addEventListener("click", refresh);
refresh();
