// Bucket settings. Each form is filled in for one bucket, and the command that it shows is run for a
// twin. Both buckets must end with the same configuration.
import type { Locator, Page } from "@playwright/test";
import type { Store } from "./harness/store";
import { expect, fullTest, shownCommand, signIn, test } from "./harness/test";

interface Change {
  tab: string;
  button: string;
  fill?: (dialog: Locator) => Promise<unknown>;
  /** The subresource that it changes, and text that this has afterwards. */
  query: string;
  has: string;
}

const steps =
  (...actions: ((dialog: Locator) => Promise<unknown>)[]) =>
  async (dialog: Locator) => {
    for (const action of actions) await action(dialog);
  };
const type = (label: string | RegExp, text: string) => (dialog: Locator) => dialog.getByLabel(label).fill(text);
const check = (label: string | RegExp) => (dialog: Locator) => dialog.getByLabel(label).check();
const press = (name: string) => (dialog: Locator) => dialog.getByRole("button", { name }).first().click();

async function apply(page: Page, store: Store, bucket: string, change: Change): Promise<void> {
  await page.goto(`${store.first.consoleURL}#/buckets/${bucket}/${change.tab}`);
  await page.getByRole("button", { name: change.button }).first().click();
  const dialog = page.getByRole("dialog");
  await change.fill?.(dialog);
  const command = await shownCommand(dialog);
  await dialog.locator("[type=submit]").click();
  await expect(dialog).toBeHidden();
  await store.run(command.replaceAll(bucket, `${bucket}-twin`));
  const read = async (name: string) => {
    const body = await (await store.s3Request("GET", name, "", { query: change.query })).text();
    return body.replaceAll(name, "BUCKET").replace(/\s|<(RequestId|HostId)>[^<]*/g, "");
  };
  const [clicked, typed] = [await read(bucket), await read(`${bucket}-twin`)];
  expect(clicked, change.button).toContain(change.has);
  expect(typed, command).toBe(clicked);
}

async function createTwins(page: Page, store: Store, bucket: string): Promise<void> {
  await signIn(page, `${store.first.consoleURL}#/buckets`);
  await page.getByRole("button", { name: "Create bucket" }).first().click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill(bucket);
  const command = await shownCommand(dialog);
  await dialog.getByRole("button", { name: "Create bucket" }).click();
  await expect(page).toHaveURL(new RegExp(`#/buckets/${bucket}$`));
  await store.run(command.replaceAll(bucket, `${bucket}-twin`));
}

test("make a bucket public and add a lifecycle rule", async ({ page, store }) => {
  await createTwins(page, store, "exhibit");
  await store.s3("PUT", "exhibit", "it's public/a.txt", { body: "hello" });
  await store.s3("PUT", "exhibit", "secret.txt", { body: "secret" });
  const anonymous = async (key: string) => (await fetch(`${store.first.s3URL}/exhibit/${key}`)).status;

  await apply(page, store, "exhibit", {
    tab: "access",
    button: "Make public",
    fill: type("Folder", "it's public/"),
    query: "policy",
    has: "s3:GetObject",
  });
  await expect(page.getByText("Public by its policy")).toBeVisible();
  expect([await anonymous("it's public/a.txt"), await anonymous("secret.txt"), await anonymous("")]).toEqual([
    200, 403, 403,
  ]);

  await apply(page, store, "exhibit", {
    tab: "lifecycle",
    button: "Add rule",
    fill: steps(
      type("Rule name", "<old> logs"),
      type("Keys that start with", "logs/"),
      type("Larger than", "1 MiB"),
      type(/^Delete after days$/, "30"),
    ),
    query: "lifecycle",
    has: "<And><Prefix>logs/</Prefix><ObjectSizeGreaterThan>1048576",
  });
  await expect(page.getByText("Delete them 30 days after they were written.")).toBeVisible();
  await expect(page.getByRole("heading", { name: "<old> logs" })).toBeVisible();

  await apply(page, store, "exhibit", {
    tab: "access",
    button: "Make private",
    query: "policy",
    has: "NoSuchBucketPolicy",
  });
  expect(await anonymous("it's public/a.txt")).toBe(403);
});

fullTest("every other setting has a form, and a command that does the same", async ({ page, store }) => {
  await createTwins(page, store, "forms");
  await store.s3("PUT", "log-target");
  const changes: Change[] = [
    { tab: "settings", button: "Edit versioning", query: "versioning", has: "Enabled" },
    {
      tab: "settings",
      button: "Edit object lock",
      fill: steps(check(/^Governance/), type("Type forms", "forms")),
      query: "object-lock",
      has: "<Days>30",
    },
    {
      tab: "settings",
      button: "Edit object lock",
      fill: type(/^Period$/, "5"),
      query: "object-lock",
      has: "GOVERNANCE</Mode><Days>5",
    },
    { tab: "settings", button: "Edit default encryption", fill: check(/SSE-S3/), query: "encryption", has: "AES256" },
    {
      tab: "settings",
      button: "Edit tags",
      fill: steps(press("Add tag"), type("Name of tag 1", "team"), type("Value of tag 1", "a b")),
      query: "tagging",
      has: "team",
    },
    { tab: "settings", button: "Edit tags", fill: press("Remove tag 1"), query: "tagging", has: "NoSuchTagSet" },
    {
      tab: "settings",
      button: "Edit access logs",
      fill: type("Target bucket", "log-target"),
      query: "logging",
      has: "log-target",
    },
    {
      tab: "settings",
      button: "Edit requester pays",
      fill: check(/Other accounts/),
      query: "requestPayment",
      has: "Requester",
    },
    {
      tab: "settings",
      button: "Edit transfer acceleration",
      fill: check(/Report it/),
      query: "accelerate",
      has: "Enabled",
    },
    {
      tab: "access",
      button: "Edit access control list",
      fill: steps(press("Add grant"), (d) => d.getByLabel("Grantee 2", { exact: true }).selectOption("Log delivery")),
      query: "acl",
      has: "LogDelivery",
    },
    {
      tab: "access",
      button: "Edit block public access",
      fill: check(/Refuse new public ACLs/),
      query: "publicAccessBlock",
      has: "<BlockPublicAcls>true",
    },
    {
      tab: "access",
      button: "Edit object ownership",
      fill: check(/^Bucket owner preferred/),
      query: "ownershipControls",
      has: "BucketOwnerPreferred",
    },
    {
      tab: "web",
      button: "Add rule",
      fill: type("Origins", "https://a.test\r\nhttps://b.test\n"),
      query: "cors",
      has: "b.test",
    },
    {
      tab: "web",
      button: "Edit website hosting",
      fill: type("Error document", "404.html"),
      query: "website",
      has: "404.html",
    },
    { tab: "web", button: "Delete rule 1", query: "cors", has: "NoSuchCORSConfiguration" },
    {
      tab: "lifecycle",
      button: "Add rule",
      fill: steps(type("Rule name", "one"), press("Add tag"), type("Name of tag 1", "k"), press("Add a storage class")),
      query: "lifecycle",
      has: "STANDARD_IA",
    },
    {
      tab: "lifecycle",
      button: "Add rule",
      fill: steps(type("Rule name", "two"), type("Abort incomplete", "2")),
      query: "lifecycle",
      has: "<Tag><Key>k</Key>",
    },
  ];
  for (const change of changes) await apply(page, store, "forms", change);
});

fullTest("an editor does not silently replace what somebody else saved", async ({ page, store }) => {
  const tagging = (key: string) => `<Tagging><TagSet><Tag><Key>${key}</Key><Value>1</Value></Tag></TagSet></Tagging>`;
  await store.s3("PUT", "contested");
  await store.s3("PUT", "contested", "", { query: "tagging", body: tagging("first") });
  await signIn(page, `${store.first.consoleURL}#/buckets/contested/settings`);
  await page.getByRole("button", { name: "Edit tags" }).click();
  await page.getByLabel("Name of tag 1").fill("mine");
  await store.s3("PUT", "contested", "", { query: "tagging", body: tagging("theirs") });
  await page.getByRole("button", { name: "Save" }).click();
  await expect(page.getByRole("dialog")).toContainText('"Key": "theirs"');
  expect(await store.s3("GET", "contested", "", { query: "tagging" })).toContain("theirs");
  await page.getByRole("button", { name: "Save" }).click();
  await expect(page.getByText("mine: 1")).toBeVisible();
});
