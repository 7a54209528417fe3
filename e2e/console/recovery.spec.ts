// The timeline, Undo, and past and deleted objects in the list.
import type { Page } from "@playwright/test";
import { drop, writeSample } from "./harness/files";
import {
  allow,
  button,
  choose,
  createBucket,
  dialog,
  downloaded,
  drawer,
  grid,
  keysOf,
  objectsRoute,
  putAll,
  restore,
  row,
  rowAction,
  toast,
  undo,
  userWith,
  zipNames,
} from "./harness/objects";
import type { Store } from "./harness/store";
import { expect, fullTest, shownCommand, signIn, test } from "./harness/test";

const shop = (store: Store, query = {}) => store.first.consoleURL + objectsRoute("shop", query);
const groups = (page: Page) => page.getByRole("region", { name: "Recent changes" }).getByRole("listitem");

test("the timeline opens the moment before a group, and reverts only that group", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["a", "b", "c", "d"]);
  const as = await userWith(store, "ci", allow(["s3:*"]));
  await store.s3("DELETE", "shop", "a", { as });
  await store.s3("DELETE", "shop", "b");
  for (const key of ["new", "c"]) await store.s3("PUT", "shop", key, { as, body: "garbage" });
  await store.s3("DELETE", "shop", "d", { as });

  await signIn(page, `${store.first.consoleURL}#/buckets/shop/history`);
  await expect(groups(page)).toContainText(["2 objects deleted, 1 overwritten by ci", "1 object deleted by root"]);
  await groups(page).first().getByRole("link", { name: "Browse before" }).click();
  await expect(grid(page).getByRole("link")).toHaveText(["a", "b", "c", "d"]);
  await page.goBack();
  await button(groups(page).first(), "Revert").click();
  const command = await shownCommand(dialog(page));
  expect(await store.run(command.replace(" --yes", ""))).toContain("2 undeleted, 1 reverted, 0 deleted");
  expect(await store.run("minikv undo changes s3://shop")).toContain(/--group (\S+)/.exec(command)?.[1]);
  await expect(dialog(page)).toContainText("already back, or have changed since");
  await restore(page, "Revert", "2 undeleted, 1 reverted");
  expect(await keysOf(store, "shop")).toEqual(["a", "c", "d", "new"]);
  expect(await store.s3("GET", "shop", "c")).toBe("text of c");
});

fullTest("the timeline shows one folder, or says that a Deny hides keys", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["hr/pay", "team/a"]);
  for (const key of ["hr/pay", "team/a"]) await store.s3("DELETE", "shop", key);
  const all = ["s3:*", "undo:*"];
  const notHR = await userWith(store, "not-hr", allow(all), { ...allow(all, "shop/hr/*"), Effect: "Deny" });
  const history = `${store.first.consoleURL}#/buckets/shop/history`;
  await signIn(page, history, notHR);
  await expect(groups(page)).toContainText(["1 object deleted"]);
  await expect(page.getByText("A policy denies you some keys")).toBeVisible();
  expect(await store.run("minikv undo changes shop 2>&1", notHR)).toContain("a policy denies");

  await page.context().clearCookies();
  await page.goto("about:blank");
  const listing = { ...allow(["s3:ListBucket"], "shop"), Condition: { StringLike: { "s3:prefix": "team/*" } } };
  await signIn(page, store.first.consoleURL, await userWith(store, "team", allow(all, "shop/team/*"), listing));
  await button(page, "As of").click();
  await dialog(page).getByRole("link", { name: "1 object deleted" }).click();
  await expect(grid(page).getByRole("link")).toHaveText(["a"]);
  await page.goBack();
  await choose(button(page, "Actions for this folder"), "Recent changes");
  await button(groups(page), "Revert").click();
  await restore(page, "Revert", "1 undeleted");
  expect(await keysOf(store, "shop")).toEqual(["team/a"]);
});

for (const mode of ["unversioned", "versioned", "all versions"]) {
  (mode === "unversioned" ? test : fullTest)(
    `Undo restores only what the deletion did: ${mode}`,
    async ({ page, store }) => {
      await createBucket(store, "shop", mode !== "unversioned");
      await putAll(store, "shop", ["trip/a", "trip/b", "trip/blurred", "during", "after"]);
      await store.s3("DELETE", "shop", "trip/blurred");
      await page.route(/\?delete=/, async (route) => {
        await store.s3("DELETE", "shop", "during");
        await route.fallback();
      });
      await signIn(page, shop(store));
      await rowAction(page, "trip/", "Delete");
      if (mode === "all versions") await page.getByLabel("Delete all versions").check();
      await expect(dialog(page)).toContainText("You can undo this");
      await button(dialog(page), mode === "all versions" ? "Delete versions" : "Delete").click();
      await expect(row(page, "trip/")).toBeHidden();
      await store.s3("DELETE", "shop", "after");
      await undo(page, "Deleted");
      await expect(page.locator(".toast")).toContainText("Restored");
      expect(await keysOf(store, "shop")).toEqual(["trip/a", "trip/b"]);
    },
  );
}

test("a user who cannot undo a deletion types the name", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["a"]);
  await signIn(page, shop(store), await userWith(store, "app", allow(["s3:*", "undo:Read"])));
  await rowAction(page, "a", "Delete");
  await expect(dialog(page)).toContainText("You cannot undo this");
  await page.getByLabel("Type a to confirm").fill("a");
  await button(dialog(page), "Delete").click();
  await expect(toast(page, "Deleted 1 object")).toBeVisible();
  await expect(button(page, "Undo")).toBeHidden();
});

fullTest("a move names what it would replace, and Undo returns both sides", async ({ page, store }) => {
  await createBucket(store, "shop");
  const keys = ["in/a", "in/b", "out/in/b"];
  await putAll(store, "shop", keys);
  await signIn(page, shop(store));
  const move = async () => {
    await rowAction(page, "in/", "Move");
    await page.getByLabel("To folder").fill("out");
    await expect(dialog(page)).toContainText(/1 object already exists.*out\/in\/b/);
    await button(dialog(page), "Move").click();
    await button(page, "Replace existing").click();
    await expect(toast(page, "Moved 2 objects")).toBeVisible();
  };
  await move();
  await undo(page, "Moved 2 objects");
  await expect(toast(page, "Restored 2 objects")).toBeVisible();
  expect(await keysOf(store, "shop")).toEqual(keys);
  for (const key of keys) expect(await store.s3("GET", "shop", key)).toBe(`text of ${key}`);

  // An object that cannot return keeps its copy.
  await move();
  await store.s3("PUT", "shop", "in/a", { body: "newer" });
  await undo(page, "Moved 2 objects");
  await expect(dialog(page)).toContainText(/in\/a.*changed later/);
  expect(await store.s3("GET", "shop", "in/a")).toBe("newer");
  expect(await store.s3("GET", "shop", "out/in/a")).toBe("text of in/a");
});

fullTest("Undo reverts a copy, tags, the deletion of a version, and a restore", async ({ page, store }) => {
  await createBucket(store, "shop", true);
  await putAll(store, "shop", ["a", "saved/other"]);
  const restored = async (message: string) => button(page.locator(".toast", { hasText: message }), "Dismiss").click();
  await signIn(page, shop(store));
  await rowAction(page, "a", "Copy");
  await page.getByLabel("To folder").fill("saved");
  await button(dialog(page), "Copy").click();
  await undo(page, "Copied 1 object");
  await restored("Undid the copy of 1 object");
  expect(await keysOf(store, "shop")).toEqual(["a", "saved/other"]);

  await page.goto(shop(store, { key: "a", tab: "versions" }));
  await choose(page.getByRole("button", { name: "Actions for version" }), "Delete version");
  await button(dialog(page), "Delete version").click();
  await undo(page, "Version deleted");
  await restored("Restored 1 version");

  await page.goto(shop(store));
  await rowAction(page, "a", "Tag");
  await dialog(page).getByRole("textbox").first().fill("draft");
  await button(dialog(page), "Apply tags").click();
  await undo(page, "Tagged 1 object");
  await restored("Restored 1 object");
  expect(await store.s3("GET", "shop", "a", { query: "tagging" })).not.toContain("draft");

  await page.goto(shop(store, { kept: "1" }));
  await button(page, "Undelete all").click();
  await expect(dialog(page)).toContainText("1 undeleted");
  await button(dialog(page), "Undelete").click();
  await button(dialog(page), "Undo").click();
  await restore(page, "Restore", "1 deleted");
  expect(await keysOf(store, "shop")).toEqual(["a", "saved/other"]);
});

fullTest("undeleting a folder leaves earlier deletions alone", async ({ page, store }) => {
  const buckets = ["plain", "versioned"];
  for (const bucket of buckets) {
    await createBucket(store, bucket, bucket === "versioned");
    await putAll(store, bucket, ["trip/a", "trip/b", "trip/blurred"]);
    await store.s3("DELETE", bucket, "trip/blurred");
  }
  const nextGroup = Date.now() + 11_000;
  await signIn(page, store.first.consoleURL);
  await expect.poll(Date.now).toBeGreaterThan(nextGroup);
  for (const bucket of buckets) {
    for (const key of ["trip/a", "trip/b"]) await store.s3("DELETE", bucket, key);
    await page.goto(store.first.consoleURL + objectsRoute(bucket, { deleted: "1" }));
    await rowAction(page, "trip/", "Undelete");
    await expect(dialog(page)).toContainText("1 object that was deleted earlier stays deleted");
    await expect(dialog(page).locator("table time")).toHaveCount(2);
    if (bucket === "plain") await restore(page, "Undelete", "2 undeleted");
    else {
      await button(dialog(page), "Undelete").click();
      await expect(toast(page, "Undeleted 2 objects")).toBeVisible();
    }
    expect(await keysOf(store, bucket)).toEqual(["trip/a", "trip/b"]);
  }
});

for (const versioned of [false, true]) {
  fullTest(`deleted objects are listed, previewed and selected: versioned ${versioned}`, async ({ page, store }) => {
    await createBucket(store, "shop", versioned);
    const deleted = ["a", "a.bak", "b", "old/x"];
    await putAll(store, "shop", [...deleted, "live"]);
    for (const key of deleted) await store.s3("DELETE", "shop", key);
    await signIn(page, shop(store));
    await button(page, "Show deleted").click();
    await expect(grid(page).getByRole("link")).toHaveText(["old/", "a", "a.bak", "b", "live"]);
    await expect(grid(page).getByText("Deleted", { exact: true })).toHaveCount(4);
    await row(page, "a").click();
    await expect(drawer(page).getByLabel("Preview of a")).toHaveText("text of a");
    await expect(button(page, "Edit text")).toBeHidden();
    await button(page, "Close details").click();
    for (const name of ["a", "old/"]) await grid(page).getByLabel(`Select ${name}`, { exact: true }).check();
    await button(page, "Undelete").click();
    await expect(dialog(page)).toContainText("2 undeleted");
    await button(dialog(page), "Undelete").click();
    await expect.poll(() => keysOf(store, "shop")).toEqual(["a", "live", "old/x"]);
  });
}

test("a past moment is browsed like the present, also with a long key", async ({ page, store }) => {
  await createBucket(store, "shop");
  const long = "x".repeat(300);
  await putAll(store, "shop", ["a", "b", long, "z/c"]);
  await store.admin("snapshot/add", { bucket: "shop", name: "good" });
  for (const key of ["a", "b", "z/c"]) await store.s3("PUT", "shop", key, { body: "garbage" });
  await signIn(page, shop(store, { at: "good" }));
  await expect(button(page, "Actions for a")).toBeInViewport();
  await expect(grid(page).getByRole("link")).toHaveText(["z/", "a", "b", long]);
  await row(page, "a").click();
  await expect(drawer(page).getByLabel("Preview of a")).toHaveText("text of a");
  await button(page, "Close details").click();
  for (const name of ["a", "z/"]) await grid(page).getByLabel(`Select ${name}`, { exact: true }).check();
  const zip = await downloaded(page, () => button(page, "Download as zip").click());
  expect(zipNames(zip.bytes)).toEqual(["a", "z/c"]);
  await button(page, "Restore").click();
  await restore(page, "Restore", "2 reverted");
  expect(await store.s3("GET", "shop", "b")).toBe("garbage");

  await rowAction(page, "b", "Copy");
  await page.getByLabel("To folder").fill("saved");
  await button(dialog(page), "Copy").click();
  await expect(toast(page, "Copied 1 object")).toBeVisible();
  expect(await store.s3("GET", "shop", "saved/b")).toBe("text of b");
});

fullTest("a restore for an unknown caller offers the callers who made changes", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["a"]);
  await store.s3("DELETE", "shop", "a");
  await signIn(page, shop(store));
  await button(page, "As of").click();
  await dialog(page).getByRole("link", { name: "1 object deleted by root" }).click();
  await button(page, "Restore this bucket").click();
  await dialog(page).getByLabel("Revert the changes of").selectOption("user");
  await dialog(page).getByLabel("User or role", { exact: true }).fill("nosuch");
  await expect(dialog(page)).toContainText("No change in that time matches");
  await expect(dialog(page)).not.toContainText("No changes");
  await dialog(page).getByRole("button", { name: "1 change" }).click();
  await restore(page, "Restore", "1 undeleted");
});

const impact = (page: Page) => dialog(page).getByRole("region", { name: "Effect of this change" });

async function editText(page: Page): Promise<void> {
  await button(drawer(page), "Edit text").click();
  await dialog(page).getByRole("textbox").fill("edited");
  await button(dialog(page), "Save").click();
  await expect(toast(page, "Text saved")).toBeVisible();
}

async function undoEdit(page: Page, message: string): Promise<void> {
  await undo(page, message);
  await button(page.locator(".toast", { hasText: "Restored 1 object" }), "Dismiss").click();
}

for (const way of ["soft delete", "versions"]) {
  fullTest(`Undo reverts an edit, unless somebody wrote later: by ${way}`, async ({ page, store }) => {
    await createBucket(store, "shop", way === "versions");
    if (way === "versions") await store.run("minikv undo set shop off --yes");
    await putAll(store, "shop", ["a"]);
    await signIn(page, shop(store, { key: "a", tab: "metadata" }));
    await button(drawer(page), "Edit headers").click();
    await dialog(page).getByLabel("Cache-Control").fill("no-store");
    await button(dialog(page), "Save").click();
    await undoEdit(page, "Metadata saved");
    expect((await store.s3Request("HEAD", "shop", "a")).headers.get("Cache-Control")).toBeNull();

    await page.goto(shop(store, { key: "a" }));
    await editText(page);
    await undoEdit(page, "Text saved");
    await expect(page.getByLabel("Preview of a")).toHaveText("text of a");
    await editText(page);
    await store.s3("PUT", "shop", "a", { body: "later" });
    await undo(page, "Text saved");
    await expect(dialog(page)).toContainText("changed later");
    expect(await store.s3("GET", "shop", "a")).toBe("later");
  });
}

fullTest("Undo reverts an edit of tags or the ACL, and the restore of a version", async ({ page, store }) => {
  await createBucket(store, "shop", true);
  for (const body of ["old", "new"]) await store.s3("PUT", "shop", "a", { body });
  await signIn(page, shop(store, { key: "a", tab: "metadata" }));
  await button(drawer(page), "Edit tags").click();
  await dialog(page).getByRole("textbox").first().fill("draft");
  await button(dialog(page), "Save").click();
  await undoEdit(page, "Tags saved");
  expect(await store.s3("GET", "shop", "a", { query: "tagging" })).not.toContain("draft");

  await page.goto(shop(store, { key: "a", tab: "access" }));
  await button(drawer(page), "Edit access control list").click();
  await button(page, "Add grant").click();
  await page.getByLabel("Grantee 2", { exact: true }).selectOption("Everyone (public)");
  await button(dialog(page), "Save").click();
  const { headers } = await store.s3Request("HEAD", "shop", "a");
  await undoEdit(page, "ACL saved");
  for (const query of ["", `?versionId=${headers.get("x-amz-version-id")}`]) {
    expect((await fetch(`${store.first.s3URL}/shop/a${query}`)).status, query).toBe(403);
  }

  await page.goto(shop(store, { key: "a", tab: "versions" }));
  await button(drawer(page), "Restore").last().click();
  await button(dialog(page), "Restore").click();
  await undoEdit(page, "Version restored");
  expect(await store.s3("GET", "shop", "a")).toBe("new");
});

fullTest("an edit without a way back says so", async ({ page, store }) => {
  await createBucket(store, "shop");
  await store.run("minikv undo set shop off --yes");
  await putAll(store, "shop", ["a"]);
  await signIn(page, shop(store, { key: "a" }));
  await button(drawer(page), "Edit text").click();
  await expect(impact(page)).toContainText("There is no Undo");
  await button(dialog(page), "Save").click();
  await expect(toast(page, "Text saved")).toBeVisible();
  await expect(button(page, "Undo")).toBeHidden();
});

test("Undo of an upload brings back what it replaced, and keeps new objects", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["a", "trip/b", "trip/other"]);
  const as = await userWith(store, "ci", allow(["s3:*"]));
  for (const name of ["a", "trip/b", "trip/new"]) writeSample(`${store.dir}/${name}`, 10);
  await page.route(/x-key=trip%2Fb/, async (route) => {
    if (!route.request().headers()["if-none-match"]) {
      await store.s3("PUT", "shop", "trip/b", { as, body: "during" });
      await store.s3("PUT", "shop", "trip/other", { body: "during" });
    }
    await route.fallback();
  });
  await signIn(page, shop(store));
  await expect(row(page, "a")).toBeVisible();
  await drop(page, [`${store.dir}/a`, `${store.dir}/trip`]);
  await button(page, "Replace existing").click();
  await undo(page, "Undo restores every replaced object.");
  await expect(toast(page, "Restored 2 objects")).toBeVisible();
  expect(await store.s3("GET", "shop", "a")).toBe("text of a");
  for (const key of ["trip/b", "trip/other"]) expect(await store.s3("GET", "shop", key)).toBe("during");
  expect(await keysOf(store, "shop")).toContain("trip/new");
});

for (const action of ["Undelete", "Delete version"]) {
  fullTest(`a public version is named before it becomes current: ${action}`, async ({ page, store }) => {
    await createBucket(store, "shop", true);
    await store.s3("PUT", "shop", "hr/pay", { body: "old", headers: { "x-amz-acl": "public-read" } });
    await putAll(store, "shop", ["hr/private"]);
    if (action === "Undelete") {
      for (const key of ["hr/pay", "hr/private"]) await store.s3("DELETE", "shop", key);
      await signIn(page, shop(store, { deleted: "1" }));
      await rowAction(page, "hr/", action);
    } else {
      await putAll(store, "shop", ["hr/pay"]);
      await signIn(page, shop(store, { key: "hr/pay", tab: "versions" }));
      await choose(page.getByRole("button", { name: "Actions for version" }).first(), action);
    }
    await expect(impact(page)).toContainText(/1 object will be public.*hr\/pay/);
    await button(dialog(page), action).click();
    await expect.poll(async () => (await fetch(`${store.first.s3URL}/shop/hr/pay`)).status).toBe(200);
  });
}

fullTest("a user who may not list versions deletes and undeletes a folder", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["team/trip/a"]);
  const listing = { ...allow(["s3:ListBucket"], "shop"), Condition: { StringLike: { "s3:prefix": "team/*" } } };
  const as = await userWith(store, "team", allow(["s3:*", "undo:*"], "shop/team/*"), listing);
  await signIn(page, store.first.consoleURL, as);
  await rowAction(page, "trip/", "Delete");
  await expect(dialog(page)).toContainText("You can undo this");
  await expect.soft(page.getByLabel("Delete all versions")).toBeHidden();
  await button(dialog(page), "Delete").click();
  await expect(toast(page, "Deleted 1 object")).toBeVisible();
  await button(page, "Show deleted").click();
  await rowAction(page, "trip/", "Undelete");
  await restore(page, "Undelete", "1 undeleted");
});
