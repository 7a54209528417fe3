// What the tests of the object pages share: finding rows, and looking at the store.
import { expect, type Locator, type Page } from "@playwright/test";
import type { Credentials, Store } from "./store";

export const grid = (page: Page): Locator => page.getByRole("grid", { name: "Objects" });
export const row = (page: Page, name: string): Locator => grid(page).getByRole("link", { name, exact: true });
export const drawer = (page: Page): Locator => page.locator(".drawer");
export const dialog = (page: Page): Locator => page.getByRole("dialog").last();
export const tray = (page: Page): Locator => page.getByRole("region", { name: "Uploads" });
export const button = (within: Page | Locator, name: string): Locator =>
  within.getByRole("button", { name, exact: true });
export const toast = (page: Page, text: string): Locator => page.locator(".toast").getByText(text, { exact: true });

export function objectsRoute(bucket: string, query: Record<string, string> = {}): string {
  return `#/buckets/${bucket}?${Object.entries(query)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&")}`;
}

/** Waits for the toast with this message, and clicks its Undo. */
export async function undo(page: Page, message: string): Promise<void> {
  await button(page.locator(".toast", { hasText: message }), "Undo").click();
}

/** Opens a menu and chooses an item. */
export async function choose(menu: Locator, item: string): Promise<void> {
  await menu.click();
  await menu.page().getByRole("menuitem", { name: item, exact: true }).click();
}

export const rowAction = (page: Page, name: string, item: string) =>
  choose(button(grid(page), `Actions for ${name}`), item);

export async function createBucket(store: Store, bucket: string, versioned = false): Promise<void> {
  await store.s3("PUT", bucket);
  const body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
  if (versioned) await store.s3("PUT", bucket, "", { query: "versioning", body });
}

export const valuesOf = (xml: string, element: string): string[] =>
  [...xml.matchAll(new RegExp(`<${element}>(.*?)</${element}>`, "g"))].map((match) => match[1] ?? "");

/** The keys of all current objects. */
export async function keysOf(store: Store, bucket: string): Promise<string[]> {
  const keys: string[] = [];
  for (;;) {
    const query = `list-type=2&encoding-type=url&start-after=${encodeURIComponent(keys.at(-1) ?? "")}`;
    const page = await store.s3("GET", bucket, "", { query });
    keys.push(...valuesOf(page, "Key").map(decodeURIComponent));
    if (valuesOf(page, "IsTruncated")[0] !== "true") return keys;
  }
}

/** The names in a zip file without ZIP64 records, from its central directory. */
export function zipNames(zip: Buffer): string[] {
  const names: string[] = [];
  for (let at = zip.readUInt32LE(zip.length - 6); zip.readUInt32LE(at) === 0x02014b50;) {
    const [name, extra, comment] = [zip.readUInt16LE(at + 28), zip.readUInt16LE(at + 30), zip.readUInt16LE(at + 32)];
    names.push(zip.toString("utf8", at + 46, at + 46 + name));
    at += 46 + name + extra + comment;
  }
  return names;
}

/** Does something that starts a download, and returns the file. */
export async function downloaded(page: Page, action: () => Promise<unknown>): Promise<{ name: string; bytes: Buffer }> {
  const [download] = await Promise.all([page.waitForEvent("download"), action()]);
  return {
    name: download.suggestedFilename(),
    bytes: Buffer.concat(await (await download.createReadStream()).toArray()),
  };
}

/** Checks the preview, starts the restore, and waits for its end. */
export async function restore(page: Page, submit: string, preview: string): Promise<void> {
  await expect(dialog(page).getByRole("heading", { name: "Preview" })).toHaveText(`Preview: ${preview}`);
  await button(dialog(page), submit).click();
  const job = page.getByRole("dialog", { name: "Restore job" });
  await expect(job).toContainText(new RegExp(`Finished.*${preview}`));
  await button(job, "Done").click();
}

export async function userWith(store: Store, UserName: string, ...Statement: object[]): Promise<Credentials> {
  const PolicyDocument = JSON.stringify({
    Version: "2012-10-17",
    Statement,
  });
  await store.admin("iam/CreateUser", { UserName });
  await store.admin("iam/PutUserPolicy", { UserName, PolicyName: "own", PolicyDocument });
  type Answer = { AccessKey: { AccessKeyId: string; SecretAccessKey: string } };
  const { AccessKey: key } = await store.admin<Answer>("iam/CreateAccessKey", { UserName });
  return { accessKey: key.AccessKeyId, secretKey: key.SecretAccessKey };
}

export const allow = (Action: string[], resource?: string) => ({
  Effect: "Allow",
  Action,
  Resource: resource ? `arn:aws:s3:::${resource}` : "*",
});

/** Writes objects with the body "text of KEY". */
export async function putAll(store: Store, bucket: string, keys: string[]): Promise<void> {
  for (let i = 0; i < keys.length; i += 50) {
    await Promise.all(keys.slice(i, i + 50).map((key) => store.s3("PUT", bucket, key, { body: `text of ${key}` })));
  }
}
