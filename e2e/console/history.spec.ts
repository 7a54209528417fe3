import type { Page } from "@playwright/test";
import {
  allow,
  button,
  choose,
  createBucket,
  dialog,
  downloaded,
  keysOf,
  objectsRoute,
  restore,
  row,
  rowAction,
  userWith,
} from "./harness/objects";
import { expect, fullTest, shownCommand, signIn, test } from "./harness/test";

const tab = (page: Page, name: string) =>
  page.getByRole("navigation", { name: "Bucket" }).getByRole("link", { name }).click();

test("undelete an object, browse a snapshot, and restore it", async ({ page, store }) => {
  await createBucket(store, "albums");
  const odd = "<b>it's & cat";
  for (const key of [odd, `${odd}.bak`, "pets/dog"]) await store.s3("PUT", "albums", key, { body: `old ${key}` });
  await store.admin("snapshot/add", { bucket: "albums", name: "good" });
  for (const key of [odd, `${odd}.bak`]) await store.s3("DELETE", "albums", key);
  for (const key of ["pets/dog", "pets/note"]) await store.s3("PUT", "albums", key, { body: "garbage" });

  await signIn(page, store.first.consoleURL + objectsRoute("albums"));
  await button(page, "Show deleted").click();
  await choose(button(page, `Actions for ${odd}`), "Undelete");
  await restore(page, "Undelete", "1 undeleted");
  await expect(page.getByText("1 deleted")).toBeVisible();
  expect(await keysOf(store, "albums")).toEqual([odd, "pets/dog", "pets/note"]);

  await button(page, "As of").click();
  await dialog(page).getByLabel("Snapshot").selectOption("good");
  await button(dialog(page), "Browse").click();
  await page.getByRole("link", { name: "pets/" }).click();
  const file = await downloaded(page, () => choose(button(page, "Actions for dog"), "Download"));
  expect(file.bytes.toString()).toBe("old pets/dog");
  await button(page, "Restore this folder").click();
  await restore(page, "Restore", "1 reverted, 1 deleted");
  expect(await store.s3("GET", "albums", "pets/dog")).toBe("old pets/dog");
  expect(await keysOf(store, "albums")).toEqual([odd, "pets/dog"]);
});

fullTest("restore what one user did since a time, and undo that", async ({ page, store }) => {
  await createBucket(store, "albums");
  await store.s3("PUT", "albums", "cat", { body: "a cat" });
  const script = await userWith(store, "script", allow(["s3:*"]));
  const then = Math.ceil(Date.now() / 1000 + 1) * 1000;
  await expect.poll(Date.now).toBeGreaterThan(then);
  await store.s3("DELETE", "albums", "cat", { as: script });
  await store.s3("PUT", "albums", "dog", { body: "a dog" });

  await signIn(page, `${store.first.consoleURL}#/buckets/albums/history`);
  await button(page, "Choose a moment").click();
  await dialog(page)
    .getByLabel("Time")
    .fill(new Date(then).toISOString().replace(/(:00)?\.000Z$/, ""));
  expect(await store.run(await shownCommand(dialog(page)))).toContain("cat");
  await button(dialog(page), "Browse").click();
  await button(page, "Restore this bucket").click();
  await expect(dialog(page)).toContainText("Preview: 1 undeleted, 1 deleted");
  await dialog(page).getByLabel("Revert the changes of").selectOption("user");
  await dialog(page).getByLabel("User or role", { exact: true }).fill("script");
  const command = await shownCommand(dialog(page));
  await restore(page, "Restore", "1 undeleted");
  expect(await keysOf(store, "albums")).toEqual(["cat", "dog"]);
  expect(await store.run(command.replace(" --yes", ""))).not.toBe("");

  await tab(page, "History");
  await choose(page.getByRole("button", { name: "Actions for restore job" }), "Undo this restore");
  await restore(page, "Restore", "1 deleted");
  expect(await keysOf(store, "albums")).toEqual(["dog"]);
});

fullTest("the period, snapshots, a purge and a deleted bucket", async ({ page, store }) => {
  await createBucket(store, "albums");
  for (const key of ["cat", "dog"]) await store.s3("PUT", "albums", key, { body: key });
  await store.s3("DELETE", "albums", "cat");
  await signIn(page, `${store.first.consoleURL}#/buckets/albums/history`);

  await button(page, "Edit period").click();
  await dialog(page).getByLabel("Keep them for a period").check();
  await dialog(page).getByRole("spinbutton").fill("2");
  await dialog(page).getByLabel("Type albums to confirm").fill("albums");
  await store.run(await shownCommand(dialog(page)));
  await button(dialog(page), "Save").click();
  await expect(page.getByRole("region", { name: "Soft delete" })).toContainText("2 hours");

  await button(page, "Create snapshot").click();
  await dialog(page).getByLabel("Name").fill("first");
  await button(dialog(page), "Create snapshot").click();
  await choose(button(page, "Actions for first"), "Remove");
  await dialog(page).getByLabel("Type first to confirm").fill("first");
  await button(dialog(page), "Remove snapshot").click();
  await expect(page.getByText("No snapshots")).toBeVisible();

  await button(page, "Purge").click();
  await dialog(page).getByLabel("Type albums to confirm").fill("albums");
  await button(dialog(page), "Purge").click();
  await page.getByRole("link", { name: "Show deleted" }).click();
  await expect(page.getByText("No deleted objects here")).toBeVisible();

  await tab(page, "Objects");
  await rowAction(page, "dog", "Delete");
  await expect(dialog(page)).toContainText("Soft delete keeps deleted objects for up to 2 hours");
  await button(dialog(page), "Cancel").click();
  await store.s3("DELETE", "albums", "dog");
  await store.s3("DELETE", "albums");
  await page.goto(`${store.first.consoleURL}#/buckets`);
  await choose(button(page, "Actions for the deleted bucket albums"), "Restore");
  await restore(page, "Restore", "1 undeleted");
  await page.getByRole("link", { name: "albums" }).click();
  await expect(row(page, "dog")).toBeVisible();
});

fullTest("without soft delete, a restore of a snapshot asks for the bucket's name", async ({ page, store }) => {
  await createBucket(store, "albums");
  await store.admin("undo/set", { bucket: "albums", period: "off" });
  await store.admin("snapshot/add", { bucket: "albums", name: "empty" });
  await store.s3("PUT", "albums", "cat");
  await signIn(page, store.first.consoleURL + objectsRoute("albums", { at: "empty" }));
  await button(page, "Restore this bucket").click();
  await expect(dialog(page)).toContainText("Soft delete is off");
  await dialog(page).getByLabel("Type albums to confirm").fill("albums");
  await restore(page, "Restore", "1 deleted");
  expect(await keysOf(store, "albums")).toEqual([]);
});

fullTest("a folder is undeleted at once", async ({ page, store }) => {
  await createBucket(store, "logs");
  const keys = Array.from({ length: 210 }, (_, i) => `day/${1000 + i}`);
  for (const method of ["PUT", "DELETE"]) await Promise.all(keys.map((key) => store.s3(method, "logs", key)));
  await signIn(page, store.first.consoleURL + objectsRoute("logs", { kept: "1" }));
  await page.getByRole("link", { name: "day/" }).click();
  await expect(page.getByText("210 deleted")).toBeVisible();
  await button(page, "Undelete all").click();
  await restore(page, "Undelete", "210 undeleted");
  await expect(page.getByText("No deleted objects here")).toBeVisible();
  expect(await keysOf(store, "logs")).toEqual(keys);
});

fullTest("s3:* does not open the past, and the pages name the permission", async ({ page, store }) => {
  await createBucket(store, "albums");
  await signIn(page, store.first.consoleURL + objectsRoute("albums"), await userWith(store, "app", allow(["s3:*"])));
  await expect(page.getByText("This bucket is empty")).toBeVisible();
  await expect(button(page, "Show deleted")).toBeHidden();
  await page.goto(`${store.first.consoleURL}#/buckets/albums/history`);
  await expect(page.locator(".empty")).toContainText(/do not have permission.*undo:Read/);
  await page.goto(`${store.first.consoleURL}#/buckets/albums/replication`);
  await expect(page.locator(".empty")).toContainText(/do not have permission.*admin:GetBucketTarget/);
  await tab(page, "Notifications");
  await expect(page.getByText("admin:ServerInfo")).toBeVisible();
});
