// The actions on objects never lose data silently, and say what they did not do.
import type { Page, Route } from "@playwright/test";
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
  zipNames,
} from "./harness/objects";
import type { Store } from "./harness/store";
import { expect, full, fullTest, shownCommand, signIn, test } from "./harness/test";

/** Each object has its key as its text. */
async function fill(store: Store, bucket: string, keys: string[]): Promise<void> {
  await Promise.all(keys.map((key) => store.s3("PUT", bucket, key, { body: key })));
}

const open = (page: Page, store: Store, bucket: string, query = {}) =>
  signIn(page, store.first.consoleURL + objectsRoute(bucket, query));

async function transfer(page: Page, name: string, verb: "Copy" | "Move", folder: string): Promise<void> {
  await rowAction(page, name, verb);
  await page.getByLabel("To folder").fill(folder);
  await button(dialog(page), verb).click();
}

for (const versioned of [false, true]) {
  test(`a move asks before it replaces, ${versioned ? "with" : "without"} versions`, async ({ page, store }) => {
    const bucket = `move-${versioned}`;
    await createBucket(store, bucket, versioned);
    await fill(store, bucket, ["docs/a", "docs/b", "old/docs/a"]);
    await open(page, store, bucket);
    await transfer(page, "docs/", "Move", "docs/inner");
    await expect(dialog(page)).toContainText("A folder cannot be moved into itself");
    await page.getByLabel("To folder").fill("");
    await button(dialog(page), "old/").click();
    await button(dialog(page), "Move").click();
    await button(page, "Skip existing").click();
    await expect(dialog(page)).toContainText("Moved 1 object, 1 skipped");
    await button(page, "Done").click();
    expect(await keysOf(store, bucket)).toEqual(["docs/a", "old/docs/a", "old/docs/b"]);
    expect(await store.s3("GET", bucket, "old/docs/a")).toBe("old/docs/a");

    await transfer(page, "docs/", "Move", "old");
    await button(page, "Replace existing").click();
    await expect(row(page, "docs/")).toBeHidden();
    expect(await store.s3("GET", bucket, "old/docs/a")).toBe("docs/a");
  });
}

test("a move keeps a source that changed, or that was not copied", async ({ page, store }) => {
  await createBucket(store, "racing", true);
  await fill(store, "racing", ["in/changes", "in/refused"]);
  await open(page, store, "racing");
  await page.route(/x-key=out.*refused/, (route) => route.fulfill({ status: 507 }));
  await page.route(/x-key=in.*changes/, async (route) => {
    if (route.request().method() === "DELETE") await store.s3("PUT", "racing", "in/changes", { body: "newer" });
    await route.continue();
  });
  await transfer(page, "in/", "Move", "out");
  await expect(dialog(page)).toContainText("Moved 0 objects, 2 failed");
  await expect(dialog(page)).toContainText("the original was not deleted. It changed in the meantime.");
  expect(await keysOf(store, "racing")).toEqual(["in/changes", "in/refused", "out/in/changes"]);
  expect(await store.s3("GET", "racing", "in/changes")).toBe("newer");
});

fullTest("Stop ends a copy, and the count is true", async ({ page, store }) => {
  await createBucket(store, "stopping");
  await fill(
    store,
    "stopping",
    Array.from({ length: 10 }, (_, i) => `in/${i}`),
  );
  await open(page, store, "stopping");
  const held: Route[] = [];
  await page.route(/x-key=out/, (route) => void held.push(route));
  await transfer(page, "in/", "Copy", "out");
  await expect.poll(() => held.length).toBe(3);
  await button(page, "Stop").click();
  for (const route of held) await route.continue();
  await expect(dialog(page)).toContainText("Copied 3 objects");
  await expect(dialog(page)).toContainText("Stopped before the end");
  expect(await keysOf(store, "stopping")).toHaveLength(13);
});

fullTest("an object that is too large for one copy is copied in parts", async ({ page, store }) => {
  await createBucket(store, "parts");
  const headers = {
    "Content-Type": "text/x-big",
    "x-amz-meta-a": "b",
    "x-amz-tagging": "c=d",
    "x-amz-server-side-encryption": "AES256",
  };
  await store.s3("PUT", "parts", "big", { body: "content", headers });
  await open(page, store, "parts");
  const message = "The specified copy source is larger than the maximum allowable size for a copy source: 5368709120";
  const body = `<Error><Code>InvalidRequest</Code><Message>${message}</Message></Error>`;
  await page.route(/x-key=out%2Fbig$/, (route) => route.fulfill({ status: 400, body }));
  await transfer(page, "big", "Copy", "out");
  await expect(toast(page, "Copied 1 object")).toBeVisible();
  const copy = await store.s3Request("GET", "parts", "out/big");
  expect(await copy.text()).toBe("content");
  const { "x-amz-tagging": _, "Content-Type": type, ...kept } = headers;
  const expected = { ...kept, "content-type": type, "x-amz-tagging-count": "1", etag: expect.stringMatching(/-1"$/) };
  expect(Object.fromEntries(copy.headers)).toMatchObject(expected);
});

fullTest("the keyboard selects and deletes, and a bucket can be emptied", async ({ page, store }) => {
  await createBucket(store, "letters", true);
  await fill(store, "letters", ["a", "b", "c", "d", "e"]);
  await open(page, store, "letters");
  for (const key of [
    "Space",
    "ArrowDown",
    "ArrowDown",
    "Shift+ArrowDown",
    "Shift+ArrowDown",
    "Shift+ArrowUp",
    "Delete",
  ]) {
    await grid(page).press(key);
  }
  await button(dialog(page), "Delete").press("Enter");
  await expect(grid(page).getByRole("link")).toHaveText(["b", "e"]);
  await expect(grid(page)).toBeFocused();

  await page.getByRole("navigation", { name: "Bucket" }).getByRole("link", { name: "Settings" }).click();
  await button(page, "Empty").click();
  await button(page, "Delete versions").click();
  await expect(toast(page, "Deleted 8 versions")).toBeVisible();
  await store.s3("DELETE", "letters");
});

fullTest("a selection that does not fit into a URL is downloaded too", async ({ page, context, store }) => {
  await createBucket(store, "long");
  const keys = Array.from({ length: 40 }, () =>
    Buffer.from(crypto.getRandomValues(new Uint8Array(400))).toString("hex"),
  );
  await fill(store, "long", keys);
  await open(page, store, "long", { search: "1" });
  await page.getByLabel("Select all").check();
  const download = new Promise<Buffer>((resolve) => {
    const watch = (tab: Page) =>
      downloaded(tab, async () => {}).then(
        ({ bytes }) => resolve(bytes),
        () => {},
      );
    watch(page);
    context.on("page", watch);
  });
  await button(page, "Download as zip").click();
  expect(zipNames(await download).toSorted()).toEqual(keys.toSorted());
});

test("a user who is limited to a prefix finds it", async ({ page, store }) => {
  await createBucket(store, "teams");
  await fill(store, "teams", ["design/logo.txt", "finance/salaries.txt"]);
  const Statement = [
    {
      Effect: "Allow",
      Action: "s3:ListBucket",
      Resource: "arn:aws:s3:::teams",
      Condition: { StringLike: { "s3:prefix": "design/*" } },
    },
    { Effect: "Allow", Action: "s3:GetObject", Resource: "arn:aws:s3:::teams/design/*" },
  ];
  const UserName = "designer";
  await store.admin("iam/CreateUser", { UserName });
  await store.admin("iam/PutUserPolicy", {
    UserName,
    PolicyName: "p",
    PolicyDocument: JSON.stringify({ Version: "2012-10-17", Statement }),
  });
  const { AccessKey: key } = await store.admin<{ AccessKey: Record<string, string> }>("iam/CreateAccessKey", {
    UserName,
  });
  await signIn(page, store.first.consoleURL + objectsRoute("teams"), {
    accessKey: key.AccessKeyId ?? "",
    secretKey: key.SecretAccessKey ?? "",
  });
  await expect(page.getByText("You need the permission s3:ListBucket on teams")).toBeVisible();
  await page.getByRole("link", { name: "design/" }).click();
  await row(page, "logo.txt").click();
  await expect(drawer(page).locator(".preview pre")).toHaveText("design/logo.txt");
  await button(page, "Close details").click();
  await page.getByRole("navigation", { name: "Folders" }).getByRole("link", { name: "teams" }).click();
  await choose(button(page, "Actions for all objects"), "Download as zip");
  await expect(page.locator(".toast")).toContainText(/denied|permission|not allowed/i);
  await page.goBack();
  await expect(button(page, "New folder")).toHaveAttribute("title", /s3:PutObject on teams\/design\//);
  await page.goto(store.first.consoleURL + objectsRoute("teams", { prefix: "finance/", key: "finance/salaries.txt" }));
  await expect(drawer(page)).toContainText("s3:GetObject on teams/finance/salaries.txt");
});

for (const byCommand of full ? [false, true] : [false]) {
  test(`editing one property keeps the others, ${byCommand ? "by the shown commands" : "in the page"}`, async ({
    page,
    store,
  }) => {
    const [bucket, key] = [`editing-${byCommand}`, "note.txt"];
    await store.s3("PUT", bucket, "", { headers: { "x-amz-bucket-object-lock-enabled": "true" } });
    const kept = {
      "content-type": "text/plain",
      "x-amz-storage-class": "STANDARD_IA",
      "x-amz-server-side-encryption": "AES256",
    };
    await store.s3("PUT", bucket, key, { body: "one\r\ntwo\r\n", headers: kept });
    await open(page, store, bucket, { key, tab: "access" });
    const edit = async (what: string, change: () => Promise<unknown>) => {
      await button(page, `Edit ${what}`).click();
      await change();
      if (byCommand) await store.run(await shownCommand(dialog(page)));
      await button(dialog(page), byCommand ? "Cancel" : "Save").click();
      await expect(dialog(page)).toBeHidden();
      if (byCommand) await page.reload();
    };
    const tab = (name: string) => drawer(page).getByRole("link", { name }).click();

    await edit("access control list", async () => {
      await button(page, "Add grant").click();
      await page.getByLabel("Grantee 2").selectOption({ label: "Everyone (public)" });
    });
    const publicURL = (await drawer(page).locator(".code-block pre").textContent()) ?? "";
    await tab("Metadata");
    await edit("tags", () => page.getByLabel("Name of tag 1").fill("état"));
    await edit("user metadata", async () => {
      await button(page, "Add metadata").click();
      await page.getByLabel("Name of metadata 1").fill("City");
      await page.getByLabel("Value of metadata 1").fill("Zürich 東京");
    });
    await expect(drawer(page)).toContainText("Zürich 東京");
    await tab("Overview");
    await edit("text", async () => {
      await page.getByLabel("Text", { exact: true }).fill("one\nthree\n");
      if (byCommand) await expect.poll(() => shownCommand(dialog(page))).toContain("--tagging");
    });
    await expect(drawer(page).locator(".preview pre")).toContainText("three");

    const anonymous = await fetch(publicURL);
    expect(await anonymous.text()).toBe("one\r\nthree\r\n");
    expect(Object.fromEntries(anonymous.headers)).toMatchObject(kept);
    await tab("Metadata");
    await expect(drawer(page)).toContainText(/Zürich 東京.*état/);

    await tab("Access");
    await edit("retention", async () => {});
    await edit("legal hold", () => page.getByLabel("Hold this version").check());
    await expect(drawer(page)).toContainText(/Governance mode until.*On: this version/);
    await choose(button(drawer(page), "More"), "Delete");
    await page.getByLabel("Delete all versions").check();
    await button(page, "Delete versions").click();
    await expect(dialog(page)).toContainText(/Deleted 2 versions, 1 failed.*object lock/);
  });
}

fullTest("the text editor shows what somebody else saved", async ({ page, store }) => {
  await createBucket(store, "shared");
  await fill(store, "shared", ["todo.txt"]);
  await open(page, store, "shared", { key: "todo.txt" });
  await button(page, "Edit text").click();
  await page.getByLabel("Text", { exact: true }).fill("mine");
  await store.s3("PUT", "shared", "todo.txt", { body: "theirs" });
  await button(page, "Save").click();
  await expect(page.getByRole("region", { name: "Their text" })).toHaveText("theirs");
  expect(await store.s3("GET", "shared", "todo.txt")).toBe("theirs");
  await button(page, "Save").click();
  await expect(drawer(page).locator(".preview pre")).toHaveText("mine");
});
