// The commands that undo what is selected. The server writes and quotes them.

import { ask } from "./api.js";
import { Panel, button, byId, element, fill, hint, notice } from "./dom.js";
import { time } from "./format.js";

/**
 * @import { Backup, Version } from "./api.js"
 * @import { Listed } from "./keys.js"
 */

const CHECKING = "Checking that this moment can be restored…";

export class Commands {
  /** For the listed keys. It stays while a version or a backup is selected. */
  #listed = new Panel("commands");
  #others = new Panel("other-commands");
  /** Whether the commands are those of the kubectl plugin. */
  isPlugin = false;
  /** Whether the plugin's `restore` only prints steps. */
  isInstallation = false;

  clear() {
    this.#listed.show(hint("A command appears here for the changes that you select."));
    this.clearKey();
  }

  clearKey() {
    this.#others.show();
  }

  /** @param {Listed} listed */
  forList({ prefix, onlyDeletes, first, last, isComplete }) {
    byId("undo").hidden = false;
    if (!isComplete) {
      this.#listed.show(notice("These changes lie on both sides of a restore or of a hole in the log. Select one side, or a single key."));
      return;
    }
    const [title, effect] = onlyDeletes
      ? ["Bring back the deleted keys", "Each listed key gets the value that it had before its deletion."]
      : ["Undo these changes", "Each listed key returns to its state before these changes, so those that they created are deleted."];
    const skips = "It skips and names the keys that have a lease or were written since, and changes no others.";
    const parameters = { history: first.history, revisions: `${first.revision}-${last.revision}`, prefix, deleted: onlyDeletes };
    this.#listed.load(CHECKING, async (signal) => {
      const { putBack, restore } = await ask("commands", parameters, signal);
      this.#listed.show(putBack !== null && command("put-back", title, `${effect} ${skips} ${this.#asks()}`, putBack));
      if (!this.#others.element.hasChildNodes()) this.#others.show(this.#restore(`revision ${first.revision - 1}`, restore));
    });
  }

  /**
   * @param {string} key
   * @param {Version} version
   * @param {boolean} overwrites Whether the key has later changes.
   */
  forVersion(key, { history, revision, change }, overwrites) {
    const [title, effect] =
      change === "created"
        ? ["Delete this key", "The key did not exist before this change."]
        : [change === "deleted" ? "Bring back this key" : "Undo this change", `It writes the value that the key had just before it was ${change}.`];
    const later = overwrites ? " The key's later changes are lost." : "";
    const undoes = "It undoes the object's last deletion, with its dependents and a namespace's contents, and checks that they stay.";
    this.#others.load(CHECKING, async (signal) => {
      const { object, putBack, restore } = await ask("commands", { history, revisions: revision, key, deleted: change === "deleted", overwrites }, signal);
      this.#others.show(
        object !== null && command("deleted", "Bring back this object", `${undoes} ${this.#asks()}`, object),
        putBack !== null && command("put-back-key", title, `${effect}${later} It skips a key with a lease. ${this.#asks()}`, putBack),
        this.#restore(`revision ${revision - 1}`, restore),
      );
    });
  }

  /** @param {Backup} backup */
  forBackup(backup) {
    byId("undo").hidden = false;
    this.#others.load(CHECKING, async (signal) => {
      const { restore } = await ask("commands", { backup: backup.id }, signal);
      this.#others.show(this.#restore(`the backup of ${time(backup.time)}`, restore));
    });
    byId("undo").scrollIntoView({ block: "nearest" });
  }

  #asks() {
    return `It shows a preview and asks first.${this.isPlugin ? "" : " Add --endpoints if etcd runs elsewhere."}`;
  }

  /**
   * @param {string} moment
   * @param {string} text
   */
  #restore(moment, text) {
    if (this.isInstallation) {
      return command("restore", "Get the steps of a restore", `It prints the steps that return every key to ${moment}, and changes nothing.`, text);
    }
    return this.isPlugin
      ? command("restore", "Roll back the whole cluster", `It returns every key to ${moment}. It shows what will change and asks first.`, text)
      : command("restore", "Get the whole database", `It writes etcd.db as of ${moment}, for etcdutl snapshot restore.`, text);
  }
}

/**
 * @param {string} name
 * @param {string} title
 * @param {string} effect
 * @param {string} text
 */
function command(name, title, effect, text) {
  const code = element("code", "", ...text.split(/(--[a-z-]{2,17})/).map((part, index) => (index % 2 ? element("span", "flag", part) : part)));
  const copy = button(
    "primary",
    () => {
      const select = () => {
        getSelection()?.selectAllChildren(code);
        return "Press Ctrl-C";
      };
      void navigator.clipboard
        .writeText(text)
        .then(() => "Copied", select)
        .then((label) => fill(copy, label));
    },
    "Copy",
  );
  copy.addEventListener("blur", () => fill(copy, "Copy"));
  const made = element("div", "command", element("h3", "", title), element("div", "shell", code, copy), element("p", "quiet", effect));
  made.id = name;
  return made;
}
