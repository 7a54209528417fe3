import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { button, dialog } from "./harness/objects";
import { binary } from "./harness/store";
import { expect, signIn, test } from "./harness/test";

test("the overview shows the copy from MinIO's folder until its loss is accepted", async ({ page, startStore }) => {
  const store = await startStore();
  const [node, folder] = [store.first, `${store.dir}/volume`];
  for (const dir of [".minio.sys", "photos"]) mkdirSync(`${folder}/${dir}`, { recursive: true });
  const format = { version: "1", format: "fs", id: "8b1f2c3a-0000-4000-8000-000000000001", fs: { version: "2" } };
  writeFileSync(`${folder}/.minio.sys/format.json`, JSON.stringify(format));
  writeFileSync(`${folder}/photos/cat.txt`, "a cat");
  symlinkSync("cat.txt", `${folder}/photos/link.txt`);
  await node.kill();
  node.program = `${store.dir}/bin/minio`;
  symlinkSync(binary, node.program);
  node.args = ["server", folder, "--address", new URL(node.s3URL).host];
  node.env.MINIKV_REST = new URL(node.restURL).host;
  await node.start();

  await signIn(page, node.consoleURL);
  await expect(page.getByText("photos: Copied, except for losses · 5 B of 5 B")).toBeVisible();
  await expect(page.getByText("has no soft delete")).toBeVisible();
  await page.getByRole("link", { name: "Settings of photos" }).click();
  await expect(page.getByText("MinIO's data folder")).toBeVisible();
  await button(page, "Stop").click();
  await dialog(page).getByLabel("Accept the losses: unsupported").check();
  await dialog(page).getByRole("textbox").fill("photos");
  await button(dialog(page), "Stop reading through").click();
  await expect(dialog(page)).toBeHidden();
  await page.getByRole("link", { name: "Overview" }).click();
  await expect(page.getByText("Largest buckets")).toBeVisible();
  await expect(page.getByText("MinIO's folder")).toHaveCount(0);
});
