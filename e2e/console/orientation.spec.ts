// The console shows each user what they can use, and leads from a problem to its cause and its fix.
import { button, choose, dialog, downloaded, drawer } from "./harness/objects";
import { addUser, expect, fullTest, signIn, test } from "./harness/test";
import { Webhook } from "./harness/webhook";

test("users see only the tabs and settings that they can use", async ({ page, store }) => {
  await store.s3("PUT", "shop");
  const UserName = "ann";
  const allow = (PolicyName: string, Action: string[], resource: string) => {
    const Statement = { Effect: "Allow", Action, Resource: `arn:aws:s3:::${resource}` };
    return store.admin("iam/PutUserPolicy", {
      UserName,
      PolicyName,
      PolicyDocument: JSON.stringify({ Version: "2012-10-17", Statement }),
    });
  };
  await store.admin("iam/CreateUser", { UserName });
  await allow("folder", ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], "shop/uploads/*");
  await allow("locate", ["s3:GetBucketVersioning"], "shop");
  const { AccessKey: key } = await store.admin<{ AccessKey: { AccessKeyId: string; SecretAccessKey: string } }>(
    "iam/CreateAccessKey",
    { UserName },
  );
  await signIn(page, `${store.first.consoleURL}#/buckets/shop/settings`, {
    accessKey: key.AccessKeyId,
    secretKey: key.SecretAccessKey,
  });
  const tabs = page.getByRole("navigation", { name: "Bucket" }).getByRole("link");
  await expect(page.getByText("You do not have permission to see this")).toBeVisible();
  await expect(tabs).toHaveText(["Objects"]);

  await allow(
    "more",
    ["s3:GetBucketTagging", "s3:GetLifecycleConfiguration", "undo:Read", "admin:GetBucketTarget"],
    "shop",
  );
  await page.reload();
  await expect(tabs).toHaveText(["Objects", "History", "Settings", "Lifecycle", "Replication"]);
  await expect(page.locator(".setting h3")).toHaveText(["Versioning", "Tags"]);
  await expect(page.getByRole("heading", { name: "Deletion" })).toBeHidden();
  expect(await store.run("minikv trace --errors --no-follow")).not.toContain("AccessDenied");
});

test("the console's own lookups are not failed requests", async ({ page, store }) => {
  await store.s3("PUT", "shop");
  await signIn(page, `${store.first.consoleURL}#/buckets/shop/lifecycle`);
  await expect(page.getByText("No rules")).toBeVisible();
  await store.s3Request("GET", "shop", "", { query: "cors" });
  await page.getByRole("link", { name: "Requests" }).click();
  await page.getByRole("textbox", { name: "Bucket" }).fill("s3://shop/");
  await expect(page.getByRole("table", { name: "Requests" })).toContainText("GetBucketCors");
  await expect(page.getByRole("table", { name: "Requests" })).not.toContainText("Lifecycle");
  expect(await store.run("minikv trace --errors --no-follow")).not.toContain("Lifecycle");
});

test.describe("in another time zone", () => {
  test.use({ timezoneId: "Asia/Tokyo" });

  test("the audit log has local times, lists only changes, fits long keys and is exported", async ({
    page,
    startStore,
  }) => {
    const store = await startStore({ args: ["--audit.bucket", "audit-log"] });
    await store.s3("PUT", "audit-log");
    const common = { time: "2020-03-04T10:00:00Z", address: "127.0.0.1", allowed: true, caller: "=1+1" };
    const records = [
      { ...common, operation: "PutObject", bucket: "shop", key: "k".repeat(300) },
      { ...common, action: "iam:CreateGroup" },
      { ...common, action: "admin:undo/jobs" },
    ].map((record) => `${JSON.stringify(record)}\n`);
    await store.s3("PUT", "audit-log", "2020/03/04/100001-a.jsonl", { body: records.join("") });
    await store.s3("PUT", "audit-log", "2020/03/04/110000-a.jsonl", { body: records[1]?.replace("T10", "T11") });
    await signIn(page, `${store.first.consoleURL}#/audit`);
    await page.getByLabel("Until").fill("2020-03-04T19:30");
    const table = page.getByRole("table", { name: "Audit records" });
    await expect(table.getByRole("button")).toHaveText(["PutObject", "iam:CreateGroup"]);
    await expect(table).toContainText("19:00:00");
    await expect(page.locator(".topbar")).toContainText("Times in GMT+9");
    expect((await table.getByRole("row").last().boundingBox())?.height).toBeLessThan(43);
    const exported = async (format: string) =>
      String((await downloaded(page, () => choose(button(page, "Export"), format))).bytes);
    expect(await exported("2 records as JSON Lines")).toBe(records.slice(0, 2).join(""));
    expect(await exported("2 records as CSV")).toContain("'=1+1");
  });
});

test("the search finds features by other names, files and S3 URIs", async ({ page, store }) => {
  await store.s3("PUT", "shop");
  await store.s3("PUT", "shop", "2026/Invoice-7.txt", { body: "paid" });
  await signIn(page, store.first.consoleURL);
  for (const [text, option, url] of [
    ["undelete", "History of shop", /shop\/history$/],
    ["invoice", "shop/2026/Invoice-7.txt", /key=2026/],
    ["webhook", "Notifications of shop", /shop\/notifications$/],
    ["service account", "Access keys", /keys$/],
    ["s3://shop/2026/Invoice-7.txt", "shop/2026/Invoice-7.txt", /key=2026/],
  ] as const) {
    await page.locator(".topbar .search").click();
    await dialog(page).getByRole("combobox").fill(text);
    await page.getByRole("option", { name: option }).click();
    await expect(page).toHaveURL(url);
  }
  await expect(drawer(page)).toContainText("paid");
});

test("capacity is usable space, and the navigation fits", async ({ page, startStore }) => {
  const store = await startStore({ disks: 4 });
  await store.s3("PUT", "shop");
  await signIn(page, store.first.consoleURL);
  const shown = page.locator(".stat", { hasText: "Usable space left" }).locator(".stat-value");
  await expect(shown).toContainText("iB");
  const [number, unit = ""] = (await shown.innerText()).split(" ");
  const { pools } = await store.admin<{ pools: { default: boolean; usable_bytes: number }[] }>("pool/list");
  expect(
    (Number(number) * 1024 ** "BKMGT".indexOf(unit.charAt(0))) / (pools.find((p) => p.default)?.usable_bytes ?? 0),
  ).toBeCloseTo(1, 0.7);
  const fill = async (link: string, meter: string) => {
    await page.getByRole("link", { name: link }).click();
    return Number(await page.getByRole("progressbar", { name: meter }).getAttribute("value"));
  };
  const planned = await fill("Rebalancing", "volume 1");
  await expect.poll(() => fill("Disks and pools", "disk 1")).toBeCloseTo(planned, 1);
  await store.s3("PUT", "shop", "large", { body: "x".repeat(8 << 20) });
  const onDisk = page.getByRole("table", { name: "Space on disk" });
  await expect(onDisk.getByRole("row", { name: /^Objects/ })).toContainText(/16(\.\d+)? MiB/);
  expect(await page.getByRole("navigation", { name: "Main" }).evaluate((e) => e.scrollHeight - e.clientHeight)).toBe(0);

  await page.setViewportSize({ width: 390, height: 800 });
  await page.goto(`${store.first.consoleURL}#/buckets/shop/uploads`);
  const tabs = page.getByRole("navigation", { name: "Bucket" });
  await expect(tabs.getByRole("link", { name: "Uploads" })).toBeInViewport();
  expect((await tabs.boundingBox())?.height).toBeLessThan(60);
});

test("a failing target names the checkbox, and its warning links to the tab", async ({ page, startStore }) => {
  const hook = await Webhook.start();
  try {
    hook.status = 500;
    const store = await startStore({ env: hook.env });
    await store.s3("PUT", "shop");
    await signIn(page, `${store.first.consoleURL}#/buckets/shop/notifications`);
    await button(page, "Add rule").click();
    await dialog(page).getByRole("combobox", { name: "Target" }).waitFor();
    await button(dialog(page), "Save").click();
    await expect(dialog(page).getByRole("alert")).toContainText('clear "Test the targets first"');
    await page.getByLabel("Test the targets first").uncheck();
    await button(dialog(page), "Save").click();
    await page.getByRole("link", { name: "Overview" }).click();
    await store.s3("PUT", "shop", "a");
    await page.getByRole("link", { name: "Notifications of shop" }).click();
    await expect(page.getByRole("table", { name: "Workers" })).toContainText("Failing");
  } finally {
    hook.stop();
  }
});

fullTest("without a quorum, a page says why it failed", async ({ page, startStore }) => {
  const store = await startStore({ nodes: 3 });
  await Promise.all(store.nodes.slice(1).map((node) => node.kill()));
  await signIn(page, `${store.first.consoleURL}#/buckets`);
  await expect(page.locator("main").getByRole("alert")).toContainText("a quorum needs a majority", { timeout: 60_000 });
  await page.getByRole("link", { name: "Disks and pools" }).click();
  await expect(page.getByRole("table", { name: "Disks" })).toContainText("Unreachable");
});

test("the landing page does not replace a page that the user has just opened", async ({ page, store }) => {
  const ann = await addUser(store, "ann", [{ Effect: "Allow", Action: "iam:*AccessKey*", Resource: "*" }]);
  // The click comes just before the answer that chooses the landing page, with no task in between.
  await page.addInitScript(() => {
    const { json } = Response.prototype;
    Response.prototype.json = async function () {
      const body: unknown = await json.call(this);
      if (this.url.endsWith("/ListAccessibleBuckets")) {
        Response.prototype.json = json;
        document.querySelector<HTMLElement>('nav a[href="#/keys"]')?.click();
      }
      return body;
    };
  });
  await signIn(page, store.first.consoleURL, ann);
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Access keys");
});
