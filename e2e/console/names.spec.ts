// Names and text arrive unchanged, and messages name the cause.
import { writeFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { drop } from "./harness/files";
import { button, dialog, grid, keysOf, objectsRoute, putAll, row, rowAction, tray, undo } from "./harness/objects";
import type { Store } from "./harness/store";
import { expect, fullTest, replaceText, signIn, test } from "./harness/test";

async function open(page: Page, store: Store, keys: string[], route = objectsRoute("photos")): Promise<void> {
  await store.s3("PUT", "photos");
  await putAll(store, "photos", keys);
  await signIn(page, store.first.consoleURL + route);
}

const submit = (page: Page) => dialog(page).locator("[type=submit]").click();

async function expectRefusal(page: Page, message: string): Promise<void> {
  await submit(page);
  await expect(dialog(page).getByRole("alert")).toContainText(message);
  await button(dialog(page), "Cancel").click();
}

test("an uploaded text keeps its accents, and Find finds names as people type them", async ({ page, store }) => {
  const [decomposed, question] = ["Café.txt".normalize("NFD"), "why? because.txt"];
  await open(page, store, [decomposed, question, "other"]);
  await expect(row(page, "other")).toBeVisible();
  writeFileSync(`${store.dir}/greeting.txt`, "Grüße");
  await drop(page, [`${store.dir}/greeting.txt`]);
  await expect(tray(page)).toContainText("Uploaded 1 file");
  for (const [name, found] of Object.entries({ "café ": decomposed, "why?": question })) {
    await page.goto(store.first.consoleURL + objectsRoute("photos", { search: "1", name }));
    await expect(grid(page).getByRole("link")).toHaveText([found]);
  }
  await page.goto((await store.run("minikv presign photos/greeting.txt")).trim());
  await expect(page.locator("body")).toHaveText("Grüße");
});

fullTest("the files of a folder move to its subfolder, and a file is copied beside itself", async ({ page, store }) => {
  await open(page, store, ["in/a", "in/b", "in/old/c"], objectsRoute("photos", { prefix: "in/" }));
  await rowAction(page, "a", "Copy");
  await dialog(page).getByLabel("Name of the copy").fill("a2");
  await submit(page);
  await expect(row(page, "a2")).toBeVisible();

  await grid(page).getByLabel("Select all").check();
  await button(page, "Move").click();
  await dialog(page).getByLabel("To folder").fill("in/old");
  await expect(dialog(page)).toContainText("What is already in in/old/ stays");
  await submit(page);
  await expect.poll(() => keysOf(store, "photos")).toEqual(["in/old/a", "in/old/a2", "in/old/b", "in/old/c"]);
  await undo(page, "Moved 3 objects");
  await expect.poll(() => keysOf(store, "photos")).toEqual(["in/a", "in/a2", "in/b", "in/old/c"]);
});

test("refusals name their cause", async ({ page, store }) => {
  await open(page, store, ["a", "gone/b"]);
  await rowAction(page, "a", "Copy");
  await dialog(page).getByLabel("To bucket").fill("fotos");
  await expectRefusal(page, "There is no bucket fotos.");

  await store.s3("DELETE", "photos", "gone/b");
  await rowAction(page, "gone/", "Download as zip");
  await expect(page.locator(".toast")).toContainText("its objects are deleted");

  await button(page, "As of").click();
  await dialog(page).getByLabel("Time").fill("2999-01-01T00:00");
  await expectRefusal(page, "That time is in the future");

  await page.goto(`${store.first.consoleURL}#/buckets/photos/settings`);
  await button(page, "Edit tags").click();
  await button(dialog(page), "Add tag").click();
  await dialog(page).getByRole("textbox").first().fill("R&D");
  await expectRefusal(page, "letters, numbers, spaces and + - = . _ : / @");

  const body = "<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument></WebsiteConfiguration>";
  await store.s3("PUT", "photos", "", { query: "website", body });
  await page.goto(`${store.first.consoleURL}#/buckets/photos/web`);
  await button(page.getByRole("region", { name: "Website redirects" }), "Add rule").click();
  await expectRefusal(page, "at least one field under Redirect");

  await page.goto(`${store.first.consoleURL}#/buckets/photos/access`);
  await button(page, "Write a policy").click();
  const editor = page.locator(".cm-content");
  await expect(editor).toContainText("Statement");
  const valid = await editor.innerText();
  await replaceText(editor, "{“Statement”: []}");
  await submit(page);
  await expect(dialog(page).getByRole("alert")).toContainText("typographic quotation mark");
  await replaceText(editor, valid);
  await expect(dialog(page)).toContainText("The policy is valid");
  await expect(dialog(page).getByRole("alert")).toBeHidden();
});
