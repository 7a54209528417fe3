// The console reads files as people save them, and stores only what the user has entered.
import { gzipSync } from "node:zlib";
import { drop, MiB, writeSample } from "./harness/files";
import { button, dialog, drawer, keysOf, objectsRoute } from "./harness/objects";
import { expect, signIn, test } from "./harness/test";

const sheet = "Name;City;Price\r\nJosé;Köln;1,50\r\n";
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");

test("previews read spreadsheets in any separator, encoding and compression", async ({ page, store }) => {
  const files = {
    "semicolons.csv": sheet,
    "commas.csv": '\ufeff"Name, first",City,Price\nJosé,Köln,"1,50"\n',
    "title.csv": `Prices, by city\n\n${sheet}\n\n`,
    "declared.csv": `sep=|\n${sheet.replaceAll(";", "|")}`,
    "mac.csv": sheet.replaceAll("\n", ""),
    "windows.csv": Buffer.from(sheet, "latin1"),
    "unicode.csv": utf16(sheet.replaceAll(";", "\t")),
    "big-endian.csv": utf16(sheet).swap16(),
    "no-mark.csv": Buffer.from(sheet, "utf16le"),
    "packed.CSV.gz": gzipSync(Buffer.from(sheet, "latin1")),
  };
  await store.s3("PUT", "files");
  await signIn(page, store.first.consoleURL);
  const show = async (key: string, body: BodyInit, headers = {}) => {
    await store.s3("PUT", "files", key, { body, headers });
    await page.goto(store.first.consoleURL + objectsRoute("files", { key }));
    return page.getByRole("region", { name: `Preview of ${key}` });
  };
  for (const [key, body] of Object.entries(files)) {
    const cells = (await show(key, body)).getByRole("row").last().getByRole("cell");
    await expect(cells, key).toHaveText(["José", "Köln", "1,50"]);
  }
  await page.getByLabel("Separator").selectOption("Comma");
  await expect(drawer(page).getByRole("cell")).toHaveText(["José;Köln;1", "50"]);

  await expect(await show("a.json", gzipSync('{"a":1}'), { "Content-Encoding": "gzip" })).toHaveText('{"a":1}');
  await expect(button(drawer(page), "Edit text")).toBeDisabled();
  const long = await show("long.gz", gzipSync(Buffer.alloc(64 * MiB, `${"x".repeat(255)}\n`)));
  expect(await long.evaluate((e) => e.textContent.length)).toBe(MiB);
  await expect(drawer(page)).toContainText("The first 1.0 MiB");
  await expect(await show("broken.gz", Buffer.from([0x1f, 0x8b, 8, 255, 1]))).toContainText("1f 8b 08");
  await expect(await show("bytes", Buffer.from([0xe9, 1, 2, 3]))).toContainText("e9 01 02");
});

test("the editor keeps the encoding of a text", async ({ page, store }) => {
  await store.s3("PUT", "files");
  await signIn(page, store.first.consoleURL);
  for (const [key, body, saved] of [
    ["windows", Buffer.from("é\r\n", "latin1"), Buffer.from([0xf6, 0x80, 13, 10])],
    ["little", utf16("é\r\n"), utf16("ö€\r\n")],
    ["big", utf16("é\n").swap16(), utf16("ö€\n").swap16()],
  ] as const) {
    await store.s3("PUT", "files", key, { body });
    await page.goto(store.first.consoleURL + objectsRoute("files", { key }));
    await expect(page.getByLabel(`Preview of ${key}`)).toContainText("é");
    await button(drawer(page), "Edit text").click();
    if (key === "windows") {
      await dialog(page).getByRole("textbox").fill("日");
      await button(dialog(page), "Save").click();
      await expect(dialog(page).getByRole("alert")).toContainText('Windows-1252 has no character "日"');
    }
    await dialog(page).getByRole("textbox").fill("ö€\n");
    await button(dialog(page), "Save").click();
    await expect(dialog(page)).toBeHidden();
    expect(Buffer.from(await (await store.s3Request("GET", "files", key)).arrayBuffer())).toEqual(saved);
  }
});

test("uploads, folders and edits store no header that nobody set", async ({ page, store }) => {
  await store.s3("PUT", "files");
  await store.s3("PUT", "files", "text", { body: Buffer.from("a") });
  const stored = async (key: string) =>
    [...(await store.s3Request("HEAD", "files", key)).headers].filter(([name]) =>
      /^(cache-|expires|content-(?!length)|x-amz-meta)/.test(name),
    );
  const none = await stored("text");
  const submit = async (name: string) => {
    await button(dialog(page), name).click();
    await expect(dialog(page)).toBeHidden();
  };
  await signIn(page, store.first.consoleURL + objectsRoute("files"));
  await button(page, "New folder").click();
  await dialog(page).getByLabel("Name").fill("folder");
  await submit("Create folder");
  writeSample(`${store.dir}/small`, 10);
  writeSample(`${store.dir}/large`, 17 * MiB);
  await drop(page, [`${store.dir}/small`, `${store.dir}/large`]);
  await expect.poll(() => keysOf(store, "files")).toHaveLength(4);
  await page.goto(store.first.consoleURL + objectsRoute("files", { key: "text" }));
  await button(drawer(page), "Edit text").click();
  await submit("Save");
  for (const key of await keysOf(store, "files")) expect(await stored(key), key).toEqual(none);

  await drawer(page).getByRole("link", { name: "Metadata" }).click();
  for (const value of ["no-cache", ""]) {
    await button(drawer(page), "Edit headers").click();
    await dialog(page).getByLabel("Cache-Control").fill(value);
    await submit("Save");
    await expect(drawer(page).getByText("no-cache")).toHaveCount(value ? 1 : 0);
    expect(await stored("text")).toEqual(value ? [["cache-control", value], ...none] : none);
  }
});

test("a public object says so on its Overview tab", async ({ page, store }) => {
  await store.s3("PUT", "files");
  const Statement = { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::files/open/*" };
  await store.s3("PUT", "files", "", { query: "policy", body: JSON.stringify({ Version: "2012-10-17", Statement }) });
  await signIn(page, store.first.consoleURL);
  for (const [key, acl, text] of [
    ["private/a", "public-read", "Its ACL lets anyone download it"],
    ["open/b", "private", "The bucket policy lets anyone download it"],
    ["private/c", "private", "Not public"],
  ] as const) {
    await store.s3("PUT", "files", key, { body: "x", headers: { "x-amz-acl": acl } });
    await page.goto(store.first.consoleURL + objectsRoute("files", { key }));
    await expect(drawer(page)).toContainText(text);
  }
  const body = `<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>`;
  await store.s3("PUT", "files", "", { query: "publicAccessBlock", body });
  await page.goto(store.first.consoleURL + objectsRoute("files", { key: "private/a" }));
  await expect(drawer(page)).toContainText(/Not public.*private\/a/);
});
