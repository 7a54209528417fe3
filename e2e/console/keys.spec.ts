// Keys that look like paths, escapes or markup are shown as text, and work in every action.
import path from "node:path";
import type { Page } from "@playwright/test";
import { drop, writeSample } from "./harness/files";
import {
  button,
  choose,
  createBucket,
  dialog,
  downloaded,
  drawer,
  grid,
  keysOf,
  objectsRoute,
  row,
  rowAction,
  toast,
  tray,
  zipNames,
} from "./harness/objects";
import type { Store } from "./harness/store";
import { expect, full, fullTest, shownCommand, signIn, test } from "./harness/test";

const odd = ["a/../b", "..", "//", "%2F", "+", "<b>", "-\u0001 'q'\n\u202egnp.exe"];

/** What the odd keys would turn into if something normalized or decoded them. */
const bystanders = ["b", " "];

const shown = (name: string) =>
  name.replace(/[\p{Cc}\u202e]/gu, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
const sorted = (keys: string[]) => keys.toSorted();
const below = (prefix: string, keys: string[]) => keys.map((key) => prefix + key);

/** Sends an S3 request from the page, because URLs cannot express these keys. */
function inPage(page: Page, method: string, bucket: string, key: string, query = "", body?: string): Promise<string> {
  const url = `s3/${bucket}?x-key=${encodeURIComponent(key)}&${query}`;
  const send = async (request: { url: string; method: string; body?: string }) => {
    const proof = localStorage.getItem(`minikv:${location.pathname}:proof`) ?? "";
    return (await fetch(request.url, { ...request, headers: { "X-Minikv-Proof": proof } })).text();
  };
  return page.evaluate(send, { url, method, body });
}

async function prepare(page: Page, store: Store, bucket: string, versioned: boolean, keys: string[]): Promise<void> {
  await createBucket(store, bucket, versioned);
  await signIn(page, `${store.first.consoleURL}#/buckets`);
  for (const key of keys) await inPage(page, "PUT", bucket, key, "", `text of ${shown(key)}`);
}

const open = (page: Page, store: Store, bucket: string, query = {}) =>
  page.goto(store.first.consoleURL + objectsRoute(bucket, query));

/** Submits the open form, or runs its command instead. */
async function finish(page: Page, store: Store, byCommand: boolean, submit: string, message: string): Promise<void> {
  if (byCommand) {
    await store.run(await shownCommand(dialog(page)));
    await button(dialog(page), "Cancel").click();
    await page.reload();
  } else {
    await button(dialog(page), submit).click();
    await toast(page, message).locator("..").getByLabel("Dismiss").click();
  }
}

for (const byCommand of full ? [false, true] : [false]) {
  const how = byCommand ? "by the shown commands" : "in the page";

  test(`odd keys in actions on many objects, ${how}`, async ({ page, store }) => {
    test.slow(byCommand, "the commands start aws for each object");
    const bucket = `odd-many-${byCommand}`;
    // aws s3 takes an object whose key ends with a slash for a folder, and does not copy it.
    const keys = byCommand ? odd.filter((key) => !key.endsWith("/")) : odd;
    const objects = `${keys.length} objects`;
    await prepare(page, store, bucket, true, [...below("in/", keys), ...bystanders]);
    const expectKeys = async (...prefixes: string[]) =>
      expect(await keysOf(store, bucket)).toEqual(
        sorted([...prefixes.flatMap((prefix) => below(prefix, keys)), ...bystanders]),
      );
    const selectAll = async (prefix: string, item: string, query = {}) => {
      await open(page, store, bucket, { prefix, ...query });
      await expect(row(page, "<b>")).toBeVisible();
      await page.getByLabel("Select all").check();
      await choose(button(page, "Actions"), item);
    };

    await selectAll("in/", "Copy");
    await page.getByLabel("To folder").fill(`s3://${bucket}/../`);
    await finish(page, store, byCommand, "Copy", `Copied ${objects}`);
    await expectKeys("in/", "../");

    await selectAll("../", "Move");
    await page.getByLabel("To folder").fill("%2F+//");
    await finish(page, store, byCommand, "Move", `Moved ${objects}`);
    await expectKeys("in/", "%2F+//");

    await selectAll("%2F+//", "Tag");
    await page.getByLabel("Name of tag 1").fill("a+b");
    await page.getByLabel("Value of tag 1").fill("c d");
    await finish(page, store, byCommand, "Apply tags", `Tagged ${objects}`);
    for (const key of keys) {
      expect(await inPage(page, "GET", bucket, `%2F+//${key}`)).toBe(`text of ${shown(`in/${key}`)}`);
      expect(await inPage(page, "GET", bucket, `%2F+//${key}`, "tagging")).toContain(
        "<Key>a+b</Key><Value>c d</Value>",
      );
    }

    const zip = await downloaded(page, () => selectAll("%2F+//", "Download as zip"));
    expect(zipNames(zip.bytes)).toHaveLength(keys.length);
    expect(zipNames(zip.bytes).filter((name) => name.split("/").includes(".."))).toEqual([]);

    await selectAll("in/", "Delete");
    await finish(page, store, byCommand, "Delete", `Deleted ${objects}`);
    await expectKeys("%2F+//");

    await open(page, store, bucket, { deleted: "1" });
    await expect(grid(page).getByRole("row").filter({ hasText: "Deleted" })).toHaveText([/^\.\.\//, /^in\//]);
    await selectAll("in/", "Undelete", { deleted: "1" });
    await finish(page, store, byCommand, "Undelete", `Undeleted ${objects}`);
    await expectKeys("in/", "%2F+//");

    await selectAll("in/", "Delete");
    await page.getByLabel("Delete all versions").check();
    await finish(page, store, byCommand, "Delete versions", `Deleted ${keys.length} versions`);
    expect(await store.s3("GET", bucket, "", { query: "versions&prefix=in/" })).not.toContain("<Key>");
  });

  for (const [i, key] of (full ? odd : odd.slice(0, 2)).entries()) {
    test(`the object ${shown(key)}, ${how}`, async ({ page, store }) => {
      const bucket = `odd-${i}-${byCommand}`;
      const versioned = full || i === 0;
      await prepare(page, store, bucket, versioned, [key, ...bystanders]);
      await open(page, store, bucket);
      for (const name of key.match(/[^/]*\/|[^/]+/g) ?? []) await row(page, shown(name)).click();
      // An object whose key ends with a slash is a row of the folder that it stands for.
      if (key.endsWith("/")) await row(page, key).click();
      const text = `text of ${shown(key)}`;
      await expect(drawer(page).locator(".preview pre")).toHaveText(text);
      await expect(page.locator("main b")).toHaveCount(0);

      expect(String((await downloaded(page, () => button(drawer(page), "Download").click())).bytes)).toBe(text);
      await button(drawer(page), "Share").click();
      const link = byCommand
        ? await store.run(await shownCommand(dialog(page)))
        : await page.getByLabel("Link", { exact: true }).inputValue();
      expect(await (await fetch(link.trim())).text()).toBe(text);
      await button(dialog(page), "Done").click();

      if (versioned) {
        await button(page, "Edit text").click();
        await page.getByLabel("Text", { exact: true }).fill("edited");
        await finish(page, store, byCommand, "Save", "Text saved");
        await expect(drawer(page).locator(".preview pre")).toHaveText("edited");

        await drawer(page).getByRole("link", { name: "Versions" }).click();
        await button(page, "Restore").click();
        await finish(page, store, byCommand, "Restore", "Version restored");

        await drawer(page).getByRole("link", { name: "Metadata" }).click();
        await button(page, "Edit headers").click();
        await page.getByLabel("Cache-Control").fill("no-store");
        await finish(page, store, byCommand, "Save", "Metadata saved");
        await expect(drawer(page)).toContainText("no-store");
      }

      let renamed = key;
      if (!key.endsWith("/")) {
        await choose(button(drawer(page), "More"), "Rename");
        await page.getByLabel("New name").fill("x/../+ %2F");
        await finish(page, store, byCommand, "Rename", "Renamed 1 object");
        renamed = key.replace(/[^/]*$/, "x/../+ %2F");
      }
      expect(await keysOf(store, bucket)).toEqual(sorted([renamed, ...bystanders]));
      expect(await inPage(page, "GET", bucket, renamed)).toBe(text);
      expect(await inPage(page, "GET", bucket, "b")).toBe("text of b");
    });
  }
}

fullTest("odd names in new folders, uploads, the path and searches", async ({ page, store }) => {
  const bucket = "odd-uploads";
  await prepare(page, store, bucket, false, []);
  await open(page, store, bucket);
  await button(page, "New folder").click();
  await page.getByLabel("Name", { exact: true }).fill(`s3://${bucket}/..`);
  await button(page, "Create folder").click();
  await expect(row(page, "../")).toBeVisible();

  await button(page, "Edit path").click();
  await page.getByLabel("Path").fill(`s3://${bucket}/..//`);
  await page.keyboard.press("Enter");
  await expect(page.getByText("This folder is empty")).toBeVisible();
  const names = odd.filter((key) => !key.includes("/") && key !== "..");
  for (const name of names) writeSample(path.join(store.dir, "odd", name), 10);
  await drop(
    page,
    names.map((name) => path.join(store.dir, "odd", name)),
  );
  await expect(tray(page)).toContainText(`Uploaded ${names.length} files`);
  await button(page, "Clear uploads").click();
  expect(await keysOf(store, bucket)).toEqual(sorted(["../", ...below("..//", names)]));

  await page.getByLabel("Filter by prefix").fill("+");
  await expect(grid(page).getByRole("link")).toHaveText(["+"]);
  await open(page, store, bucket, { search: "1", name: "%2f" });
  await expect(grid(page).getByRole("link")).toHaveText(["..//%2F"]);
  await rowAction(page, "..//%2F", "Delete");
  await button(dialog(page), "Delete").click();
  await expect(page.getByText("Nothing matches the search")).toBeVisible();
});
