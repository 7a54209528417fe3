import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { button, createBucket, dialog } from "./harness/objects";
import { expect, fullTest, shownCommand, signIn, test } from "./harness/test";

/** Returns the settings for the test's repository, which does not exist until it is initialized. */
function repository(every: string): Record<string, string> {
  const [directory, passphrase] = [test.info().outputPath("repository"), test.info().outputPath("passphrase")];
  mkdirSync(directory, { recursive: true });
  writeFileSync(passphrase, "a passphrase for the console's tests");
  return { MINIKV_BACKUP_TO: directory, MINIKV_BACKUP_PASSWORD_FILE: passphrase, MINIKV_BACKUP_EVERY: every };
}

const stat = (page: Page, label: string) => page.locator(".stat", { hasText: label });
const rows = (page: Page) => page.getByRole("table", { name: "Backups" }).locator("tbody tr");
const follow = (page: Page, warning: string) =>
  page.getByRole("listitem").filter({ hasText: warning }).getByRole("link", { name: "Backups" }).click();

test("create the repository, and back up on schedule and on request", async ({ page, startStore }) => {
  const store = await startStore({ env: repository("12h") });
  await createBucket(store, "shop");
  await store.s3("PUT", "shop", "a", { body: randomBytes(1 << 20) });
  await signIn(page, store.first.consoleURL);
  await follow(page, "there is no repository");
  await button(page, "Create repository").click();
  await button(dialog(page), "Create").click();
  await expect(rows(page)).toContainText([/Complete.*1\.0 MiB.*Not locked/]);
  await expect(stat(page, "Next backup")).toContainText("in 12 hours");

  await store.s3("PUT", "shop", "b", { body: randomBytes(1 << 20) });
  await button(page, "Back up now").click();
  await dialog(page).getByLabel("Read back all data").check();
  const command = await shownCommand(dialog(page));
  await button(dialog(page), "Start").click();
  await expect(page.locator(".drawer")).toContainText(/Finished.*Backup ID.*Data copied1\.0 MiB/);
  await expect(rows(page)).toContainText(["2.0 MiB", "1.0 MiB"]);
  await expect(stat(page, "Last good backup")).toContainText("2 objects");
  await store.run(command);
  await expect(rows(page)).toHaveCount(3);

  await page.getByRole("link", { name: "Overview" }).click();
  await expect(stat(page, "All backups").locator("time")).toBeVisible();
});

fullTest("a running backup shows its progress, and can be canceled", async ({ page, startStore }) => {
  const store = await startStore({ env: { ...repository("off"), MINIKV_BACKUP_LIMIT: "64KiB" } });
  await createBucket(store, "shop");
  await store.s3("PUT", "shop", "large", { body: randomBytes(16 << 20) });
  await store.admin("repo/init");
  await signIn(page, `${store.first.consoleURL}#/backups`);
  await expect(page.getByText("No backups yet")).toBeVisible();
  await expect(stat(page, "Next backup")).toContainText("On request");
  await store.admin("job/start", { operation: "repo/backup" });
  await expect(page.getByText("Backing up: copying data")).toBeVisible();
  await expect(button(page, "Back up now")).toBeDisabled();

  await page.getByRole("link", { name: "Overview" }).click();
  await expect(page.getByRole("region", { name: "Backup" })).toContainText("of about 16.0 MiB");
  await page.getByRole("row", { name: "Step: copying data" }).getByRole("link", { name: "Backup" }).click();
  await button(page, "Cancel job").click();
  await button(dialog(page), "Stop the job").click();
  await expect(page.locator(".drawer")).toContainText("Canceled");
});

fullTest("the page asks to adopt the repository, or to finish the restore", async ({ page, startStore }) => {
  const env = repository("off");
  await (await startStore({ env })).run("minikv repo init && minikv repo backup");
  const store = await startStore({ env });
  await signIn(page, store.first.consoleURL);
  await follow(page, "minikv repo adopt");
  await expect(page.locator(".notice pre")).toContainText("minikv repo adopt");
  await expect(rows(page)).toHaveCount(1);

  await store.run("minikv repo load loaded.backup");
  await page.getByRole("link", { name: "Overview" }).click();
  await page.getByRole("alert").getByRole("listitem").getByRole("link", { name: "Backups" }).click();
  await expect(page.getByText("refuses clients until a restore is finished")).toBeVisible();
  await expect(button(page, "Back up now")).toBeDisabled();
});
