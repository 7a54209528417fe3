// What the pages say about access includes the KMS key with which a bucket encrypts.
import type { Page } from "@playwright/test";
import { button, dialog, drawer, objectsRoute } from "./harness/objects";
import type { Store } from "./harness/store";
import { addUser, expect, fullTest, signIn, test } from "./harness/test";

const submit = (page: Page) => dialog(page).locator("[type=submit]").click();

async function encryptWith(page: Page, store: Store, key: string): Promise<void> {
  await store.s3("PUT", "photos");
  await store.admin("kms/CreateKey", { Name: "team" });
  await signIn(page, `${store.first.consoleURL}#/buckets/photos/settings`);
  await button(page, "Edit default encryption").click();
  await dialog(page).getByLabel("With a named key").check();
  await dialog(page).getByLabel("Key", { exact: true }).fill(key);
  await submit(page);
}

test("a default key must exist, and a new user can use it", async ({ page, store }) => {
  await encryptWith(page, store, "taem");
  await expect(dialog(page).getByRole("alert")).toContainText("does not exist");
  await dialog(page).getByLabel("Key", { exact: true }).fill("team");
  await expect(dialog(page).getByRole("alert")).toBeHidden();
  await submit(page);
  await expect(dialog(page)).toBeHidden();

  await page.goto(`${store.first.consoleURL}#/users`);
  await button(page, "Create user").first().click();
  await dialog(page).getByLabel("Name").fill("ann");
  await dialog(page).getByLabel("Bucket", { exact: true }).fill("photos");
  await dialog(page).getByLabel("Folder", { exact: true }).fill("ann");
  await expect(dialog(page)).toContainText("The user also gets kms:Decrypt and kms:GenerateDataKey");
  const created = page.waitForResponse(/CreateAccessKey/);
  await submit(page);
  const { AccessKey: key } = await (await created).json();
  const as = { accessKey: key.AccessKeyId, secretKey: key.SecretAccessKey };
  await store.s3("PUT", "photos", "ann/a", { as, body: "mine" });
  expect(await store.s3("GET", "photos", "ann/a", { as })).toBe("mine");
});

fullTest("the tester and the Access tab know that a KMS key refuses a request", async ({ page, store }) => {
  await encryptWith(page, store, "team");
  await expect(dialog(page)).toBeHidden();
  await store.s3("PUT", "photos", "sealed", { body: "x" });
  await store.s3("PUT", "photos", "plain", { body: "x", headers: { "x-amz-server-side-encryption": "AES256" } });
  const as = await addUser(store, "bob", [{ Effect: "Allow", Action: "s3:*", Resource: "*" }]);
  await page.goto(`${store.first.consoleURL}#/users/bob`);
  for (const [key, decision] of Object.entries({ sealed: /Not allowed.*kms:Decrypt/, plain: /Allowed by/ })) {
    await page.getByLabel("Resource").fill(`photos/${key}`);
    await expect(page.locator(".policy-result")).toContainText(decision);
    expect((await store.s3Request("GET", "photos", key, { as })).ok).toBe(key === "plain");
  }

  await page.goto(`${store.first.consoleURL}#/buckets/photos/access`);
  await button(page, "Make public").click();
  await expect(dialog(page)).toContainText("nobody can download or upload them without credentials");
  await dialog(page).getByLabel("Allow public access").check();
  await submit(page);
  await expect(page.getByText("Anyone can download, except objects with a KMS key")).toBeVisible();
  for (const [key, text] of Object.entries({ sealed: "Not public", plain: "This object is public" })) {
    await page.goto(store.first.consoleURL + objectsRoute("photos", { key }));
    await expect(drawer(page)).toContainText(text);
    expect((await fetch(`${store.first.s3URL}/photos/${key}`)).ok).toBe(key === "plain");
  }
});
