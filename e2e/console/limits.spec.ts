// A user with few permissions neither loses data unawares nor is kept from what the policy allows.
import { button, createBucket, dialog, objectsRoute } from "./harness/objects";
import type { Credentials, Store } from "./harness/store";
import { expect, fullTest, signIn, test } from "./harness/test";

async function userWith(store: Store, UserName: string, allowed: [string[], string][]): Promise<Credentials> {
  const Statement = allowed.map(([Action, Resource]) => ({ Effect: "Allow", Action, Resource }));
  const PolicyDocument = JSON.stringify({ Version: "2012-10-17", Statement });
  await store.admin("iam/CreateUser", { UserName });
  await store.admin("iam/PutUserPolicy", { UserName, PolicyName: "p", PolicyDocument });
  const made = await store.admin<{ AccessKey: Record<string, string> }>("iam/CreateAccessKey", { UserName });
  return { accessKey: made.AccessKey.AccessKeyId ?? "", secretKey: made.AccessKey.SecretAccessKey ?? "" };
}

test("an edit asks before it drops an ACL and tags that the user may not read", async ({ page, store }) => {
  await createBucket(store, "unread");
  await store.s3("PUT", "unread", "a.txt", { body: "old", headers: { "x-amz-tagging": "keep=yes" } });
  const editor = await userWith(store, "editor", [[["s3:ListBucket", "s3:GetObject", "s3:PutObject"], "*"]]);
  await signIn(page, store.first.consoleURL + objectsRoute("unread", { key: "a.txt" }), editor);
  await button(page, "Edit text").click();
  await page.getByLabel("Text", { exact: true }).fill("new");
  await button(page, "Save").click();
  await expect(dialog(page)).toContainText("s3:GetObjectAcl and s3:GetObjectTagging");
  expect(await store.s3("GET", "unread", "a.txt")).toBe("old");
  await button(page, "Save").click();
  await expect(dialog(page)).toBeHidden();
  expect(await store.s3("GET", "unread", "a.txt")).toBe("new");
});

fullTest("an admin of some names can create them, and does not reset an existing bucket", async ({ page, store }) => {
  await createBucket(store, "team-old");
  const admin = await userWith(store, "team-admin", [
    [["iam:ListUsers"], "*"],
    [["iam:CreateUser"], "arn:aws:iam::*:user/team-*"],
    [["s3:CreateBucket", "s3:PutBucketVersioning", "s3:PutObject"], "arn:aws:s3:::team-*"],
  ]);
  await signIn(page, `${store.first.consoleURL}#/users`, admin);
  await expect(page.getByText("No permission").first()).toBeVisible();
  await expect(button(page, "Create user")).toBeEnabled();

  await page.getByRole("link", { name: "Buckets" }).click();
  await expect(page.getByRole("link", { name: "team-old" })).toBeVisible();
  await button(page, "Create bucket").click();
  await page.getByLabel("Name").fill("team-old");
  await page.getByLabel(/^Versioning/).check();
  await button(dialog(page), "Create bucket").click();
  await expect(dialog(page)).toContainText("already exists");
  expect(await store.s3("GET", "team-old", "", { query: "versioning" })).not.toContain("Enabled");
  await page.getByLabel("Name").fill("team-new");
  await button(dialog(page), "Create bucket").click();
  await expect(page).toHaveURL(/team-new$/);
});
