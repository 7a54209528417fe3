// The object list: selecting, the gallery, exports, and users with one folder.
import {
  allow,
  button,
  choose,
  createBucket,
  dialog,
  downloaded,
  grid,
  keysOf,
  objectsRoute,
  putAll,
  row,
  rowAction,
  toast,
  tray,
  userWith,
} from "./harness/objects";
import { expect, fullTest, signIn, test } from "./harness/test";

fullTest("clearing one box after Select all keeps the rows that are not loaded", async ({ page, store }) => {
  await createBucket(store, "logs");
  await putAll(store, "logs", ["other", ...Array.from({ length: 1034 }, (_, i) => `day${1000 + i}`)]);
  await signIn(page, store.first.consoleURL + objectsRoute("logs", { filter: "day" }));
  await grid(page).getByLabel("Select all").check();
  await grid(page).getByLabel("Select day1001").click();
  await expect(page.getByText("1,033 selected")).toBeVisible();
  await button(page, "Delete").click();
  await expect(dialog(page)).toContainText("You can undo this");
  await button(dialog(page), "Delete").click();
  await expect(toast(page, "Deleted 1,033 objects")).toBeVisible();
  expect(await keysOf(store, "logs")).toEqual(["day1001", "other"]);

  // The pages of live and deleted objects are merged without a gap.
  await page.goto(store.first.consoleURL + objectsRoute("logs", { deleted: "1" }));
  await expect(row(page, "day1000")).toBeVisible();
  await grid(page).getByLabel("Select all").check();
  await grid(page).getByLabel("Select day1000").click();
  await expect(page.getByText("1,034 selected")).toBeVisible();
});

test("a user with one folder lands in it, and is not told to upload elsewhere", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["uploads/a"]);
  const listing = { ...allow(["s3:ListBucket"], "shop"), Condition: { StringLike: { "s3:prefix": "uploads/*" } } };
  await signIn(page, store.first.consoleURL, await userWith(store, "ann", listing, allow(["s3:*"], "shop/uploads/*")));
  await expect(row(page, "a")).toBeVisible();
  await page.getByRole("navigation", { name: "Folders", exact: true }).getByRole("link", { name: "shop" }).click();
  await expect(button(page, "New folder")).toHaveAttribute("title", /s3:PutObject/);
  await expect(page.getByText("Folders that you can use")).toBeVisible();
  await expect(page.getByText("You can still upload")).toBeHidden();
});

fullTest("a denied upload begins its error with the cause", async ({ page, store }) => {
  await createBucket(store, "shop");
  const ann = await userWith(store, "ann", allow(["s3:*"]), {
    ...allow(["s3:PutObject"], "shop/*.exe"),
    Effect: "Deny",
  });
  await signIn(page, store.first.consoleURL + objectsRoute("shop"), ann);
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), button(page, "Upload files").click()]);
  await chooser.setFiles({ name: "a.exe", mimeType: "text/plain", buffer: Buffer.from("a") });
  await expect(tray(page).getByText(/^You are not allowed to upload/)).toBeVisible();
});

test("a copy or move says what becomes or stays public", async ({ page, store }) => {
  await store.s3("PUT", "shop", "", { headers: { "x-amz-object-ownership": "ObjectWriter" } });
  const Statement = [{ ...allow(["s3:GetObject"], "shop/www/*"), Principal: "*" }];
  await store.s3("PUT", "shop", "", { query: "policy", body: JSON.stringify({ Statement }) });
  await store.s3("PUT", "shop", "flyer", { headers: { "x-amz-acl": "public-read" } });
  await putAll(store, "shop", ["secret"]);
  await signIn(page, store.first.consoleURL + objectsRoute("shop"));
  await rowAction(page, "secret", "Copy");
  await page.getByLabel("To folder").pressSequentially("www\n");
  await expect(dialog(page)).toContainText(/1 object will be public.*www\/secret/);
  expect(await keysOf(store, "shop")).toEqual(["flyer", "secret"]);
  await button(dialog(page), "Cancel").click();
  await rowAction(page, "flyer", "Move");
  await page.getByLabel("To folder").fill("private");
  await expect(dialog(page)).toContainText(/1 object stays public.*private\/flyer/);
  await expect(dialog(page)).not.toContainText("will be public");
});

fullTest("images have thumbnails, and next and previous", async ({ page, store }) => {
  await createBucket(store, "photos");
  await putAll(store, "photos", ["b.txt"]);
  const body = '<svg xmlns="http://www.w3.org/2000/svg" width="40" height="30"/>';
  for (const key of ["a.svg", "c.svg", "d.svg"])
    await store.s3("PUT", "photos", key, { body, headers: { "Content-Type": "image/svg+xml" } });
  await signIn(page, store.first.consoleURL + objectsRoute("photos", { key: "a.svg" }));
  await button(page, "Enlarge preview").click();
  await button(dialog(page), "Next").click();
  await expect(dialog(page).getByAltText("Preview of c.svg")).toHaveJSProperty("naturalWidth", 40);
  await page.keyboard.press("ArrowRight");
  await expect(dialog(page)).toContainText("3 of 3");
  await button(dialog(page), "Close").click();
  await button(page, "Close details").click();
  await button(page, "Gallery").click();
  await expect(button(page, "d.svg").locator("img")).toHaveJSProperty("naturalWidth", 40);
  await button(page, "d.svg").click();
  await button(dialog(page), "Previous").click();
  await expect(dialog(page).getByRole("heading")).toHaveText("c.svg");
});

fullTest("an exported listing has no formulas", async ({ page, store }) => {
  await createBucket(store, "shop");
  await putAll(store, "shop", ["=1+1", "@x", 'dir/a,"ö"']);
  await signIn(page, store.first.consoleURL + objectsRoute("shop"));
  await choose(button(page, "Actions for all objects"), "Export as CSV");
  const file = await downloaded(page, () => button(dialog(page), "Export").click());
  expect(file.name).toBe("shop.csv");
  expect(file.bytes.toString()).toMatch(/^\ufeff.*\r\n"'=1\+1",.*\r\n"'@x",.*\r\n"dir\/a,""ö""",.*\r\n$/);
});

fullTest("on a phone, the list begins in the upper part of the screen", async ({ page, store }) => {
  await createBucket(store, "shop", true);
  await putAll(store, "shop", ["a"]);
  await page.setViewportSize({ width: 390, height: 844 });
  await signIn(page, store.first.consoleURL + objectsRoute("shop"));
  await expect(page.getByText("Versioned")).toBeVisible();
  expect((await grid(page).boundingBox())?.y).toBeLessThan(844 / 3);
});
