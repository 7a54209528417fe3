import { mkdirSync, renameSync } from "node:fs";
import path from "node:path";
import type { Page } from "@playwright/test";
import { button, choose, createBucket, dialog } from "./harness/objects";
import { expect, fullTest, shownCommand, signIn, test } from "./harness/test";

const row = (page: Page, table: string, name: string) =>
  page.getByRole("table", { name: table }).getByRole("row").filter({ hasText: name });

test("add a pool, compress a bucket, and see the savings", async ({ page, startStore }) => {
  const store = await startStore({ disks: 4, args: ["--code", "off", "--shards", "16"] });
  await createBucket(store, "logs");
  await signIn(page, `${store.first.consoleURL}#/disks`);
  await expect(row(page, "Disks", "In service")).toHaveCount(4);

  await button(page, "Add pool").click();
  await dialog(page).getByLabel("Code", { exact: true }).fill("9+2");
  await button(dialog(page), "Add pool").click();
  await expect(dialog(page).getByRole("alert")).toContainText("11");
  await dialog(page).getByLabel("Code", { exact: true }).fill("2+2");
  await button(dialog(page), "Add pool").click();
  await expect(row(page, "Pools", "2+2")).toContainText(/Default.*2 disks/);

  await page.goto(`${store.first.consoleURL}#/buckets/logs/settings`);
  await button(page, "Edit storage").click();
  await dialog(page).getByLabel("Compression").selectOption("on");
  const command = await shownCommand(dialog(page));
  await button(dialog(page), "Save").click();
  await expect(page.getByText("Erasure code 2+2, compressed")).toBeVisible();
  await store.run(command);
  await store.s3("PUT", "logs", "today", { body: "a line of a log\n".repeat(100_000) });
  await button(page, "Savings").click();
  await expect(dialog(page)).toContainText(/Saved by compression1\.5 MiB \(\d+%\), in 1 object/);
});

fullTest("replace a missing disk, then add, drain and remove one", async ({ page, startStore }) => {
  const store = await startStore({ disks: 4, args: ["--code", "off", "--shards", "16", "--disks.timeout", "12s"] });
  await createBucket(store, "data");
  const body = "x".repeat(1 << 20);
  await store.s3("PUT", "data", "large", { body });
  const mount = (name: string) => {
    mkdirSync(path.join(store.dir, name));
    return path.join(store.dir, name);
  };
  await signIn(page, `${store.first.consoleURL}#/disks`);
  const slow = { timeout: 90_000 };

  renameSync(`${store.first.dir}-disk2`, path.join(store.dir, "gone"));
  await expect(row(page, "Disks", "Disk 2")).toContainText("Missing");
  await expect(page.getByText(/^Disk 2 .* is missing/)).toBeVisible();
  await choose(button(page, "Actions for disk 2"), "Replace");
  await dialog(page).getByLabel("Directory").fill(mount("fifth"));
  await button(dialog(page), "Replace disk").click();
  await expect(row(page, "Disks", "fifth")).toContainText("In service");
  await expect(row(page, "Disks", "-disk2")).toContainText("Unused", slow); // its path is still in --data

  await button(page, "Add disk").click();
  await dialog(page).getByLabel("Directory").fill("relative");
  await button(dialog(page), "Add disk").click();
  await expect(dialog(page).getByRole("alert")).toContainText("absolute path");
  await dialog(page).getByLabel("Directory").fill(mount("sixth"));
  await button(dialog(page), "Add disk").click();
  await expect(row(page, "Disks", "sixth")).toContainText("In service");

  await choose(button(page, "Actions for disk 1"), "Drain");
  await button(dialog(page), "Drain").click();
  await choose(button(page, "Actions for disk 1"), "Return to service");
  await expect(row(page, "Disks", "-disk1")).toContainText("In service");
  await choose(button(page, "Actions for disk 1"), "Drain");
  await store.run(await shownCommand(dialog(page)));
  await button(dialog(page), "Drain").click();
  await expect(row(page, "Disks", "-disk1")).toContainText("Drained", slow);
  await choose(button(page, "Actions for disk 1"), "Remove");
  await dialog(page).getByLabel("Type disk 1 to confirm").fill("disk 1");
  await button(dialog(page), "Remove disk").click();
  await expect(dialog(page)).toBeHidden();
  await expect(row(page, "Disks", "In service")).toHaveCount(4);
  expect(await store.s3("GET", "data", "large")).toBe(body);
});

fullTest("change the default pool, and remove an empty one", async ({ page, startStore }) => {
  const store = await startStore({ disks: 4 });
  await signIn(page, `${store.first.consoleURL}#/disks`);
  await choose(button(page, "Actions for the pool replicas"), "Make it the default");
  await expect(row(page, "Storage of new objects", "The store")).toContainText("Replicas");
  await choose(button(page, "Actions for the pool 2+2"), "Remove");
  await button(dialog(page), "Remove pool").click();
  await expect(row(page, "Pools", "2+2")).toHaveCount(0);
  await page.getByRole("link", { name: "Rebalancing" }).click();
  await expect(page.getByText("Balance of the volumes")).toBeVisible();
});
