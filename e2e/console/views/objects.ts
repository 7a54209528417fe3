import path from "node:path";
import { crc32, deflateSync } from "node:zlib";
import type { Page } from "@playwright/test";
import { drop, MiB, writeSample } from "../harness/files";
import { button, choose, dialog, drawer, grid, objectsRoute, rowAction, tray } from "../harness/objects";
import type { Store } from "../harness/store";
import { expect } from "../harness/test";
import type { View, Views } from "./view";

const bucket = "product-images";
const prefix = "catalog/autumn/";

/** A PNG of hills at sunset. */
function picture(width: number, height: number): Uint8Array<ArrayBuffer> {
  const pixels: number[] = [];
  for (let y = 0; y < 1; y += 1 / height) {
    pixels.push(0);
    for (let i = 0; i < width; i++) {
      const x = i / width;
      const hill = [0, 1, 2].findLast((n) => y > 0.55 + 0.13 * n + 0.06 * Math.sin(x * (5 + 2 * n) + 2 * n));
      const sky = Math.hypot((x - 0.68) * 1.6, y - 0.42) < 0.11 ? [255, 240, 200] : [250, 150 + 110 * y, 110 + 70 * y];
      pixels.push(...(hill === undefined ? sky : [150 - 55 * hill, 105 - 22 * hill, 120 - 18 * hill]));
    }
  }
  const word = (n: number) => Buffer.from([n >>> 24, n >>> 16, n >>> 8, n]);
  const chunk = (type: string, data: Buffer) => {
    const body = Buffer.concat([Buffer.from(type), data]);
    return Buffer.concat([word(data.length), body, word(crc32(body))]);
  };
  const header = chunk("IHDR", Buffer.concat([word(width), word(height), Buffer.from([8, 2, 0, 0, 0])]));
  const signature = Buffer.from("89504e470d0a1a0a", "hex");
  return new Uint8Array(
    Buffer.concat([signature, header, chunk("IDAT", deflateSync(Buffer.from(pixels))), chunk("IEND", Buffer.alloc(0))]),
  );
}

const products = ["alpine-jacket", "canvas-backpack", "merino-scarf", "rain-poncho", "trail-boots", "wool-beanie"];

async function seed(store: Store): Promise<void> {
  const put = (key: string, type: string, body: BodyInit, headers = {}) =>
    store.s3("PUT", bucket, prefix + key, { body, headers: { "Content-Type": type, ...headers } });
  const banner = picture(1024, 512);
  for (let i = 0; i < 3; i++) {
    await put("campaign-banner.png", "image/png", banner.subarray(0, banner.length - 900 * (2 - i)), {
      "Cache-Control": "public, max-age=86400",
      "x-amz-meta-campaign": "Autumn 2026",
      "x-amz-meta-source": "studio-b",
      "x-amz-tagging": "channel=web&status=approved",
    });
  }
  const prices = products.map((name, i) => `SKU-${4100 + 7 * i},${name},${29 + 23 * i}.90,${(i * 37) % 120}`);
  await Promise.all([
    ...products.map((name, i) =>
      put(`${name}.jpg`, "image/jpeg", new Uint8Array(180_000 + ((i * 7919) % 13) * 41_000)),
    ),
    ...["lookbook", "originals", "thumbnails"].map((folder) => put(`${folder}/cover.png`, "image/png", banner)),
    put("prices.csv", "text/csv", ["sku,name,price,stock", ...prices].join("\n")),
    put("manifest.json", "application/json", JSON.stringify({ season: "autumn", year: 2026, products }, null, 2)),
    put(
      "print-ready-files-for-the-store-windows-final-revision-3.zip",
      "application/zip",
      banner.map((byte) => byte ^ 90),
    ),
    put("teaser.mp4", "video/mp4", new Uint8Array(2_400_000)),
  ]);
  for (const key of ["draft-layout.txt", "rejected/cover.pdf"]) {
    await put(key, "text/plain", "draft");
    await store.s3("DELETE", bucket, prefix + key);
  }
}

const folder = (query = {}) => objectsRoute(bucket, { prefix, ...query });

const list = (name: string, open?: View["open"], extra = true): View => ({
  name,
  route: folder(),
  shows: "prices.csv",
  open,
  extra,
});

const details = (name: string, key: string, tab: string, shows: string, open?: View["open"], extra = true): View => ({
  name,
  route: folder({ key: prefix + key, tab }),
  shows,
  open,
  extra,
});

const click = (name: string) => (page: Page) => button(drawer(page), name).click();

const listing = (url: URL) => url.searchParams.has("list-type");

const refusal = (status: number, code: string, message: string) => ({
  status,
  headers: { "x-amz-request-id": "T1MHV10GHSF88A02" },
  body: `<Error><Code>${code}</Code><Message>${message}</Message></Error>`,
});

async function select(page: Page): Promise<void> {
  for (const name of ["lookbook/", "alpine-jacket.jpg", "canvas-backpack.jpg"])
    await grid(page).getByLabel(`Select ${name}`).check();
}

const bulk = (item: string) => async (page: Page) => {
  await select(page);
  await choose(button(page, "Actions"), item);
};

/** Some files arrive, one exists, one is refused, and one stays on its way. */
async function upload(page: Page, store: Store): Promise<void> {
  const sizes = { "size-guide.pdf": 310_000, "prices.csv": 900, "hero-video.mov": 24 * MiB, "raw-scan.tiff": 12 * MiB };
  for (const [name, size] of Object.entries(sizes)) writeSample(path.join(store.dir, "local", name), size);
  await page.route(/partNumber=3/, () => {});
  await page.route(/raw-scan/, (route) =>
    route.request().method() === "PUT" ? route.fulfill({ status: 413 }) : route.fallback(),
  );
  page.once("dialog", (question) => question.accept());
  await drop(
    page,
    Object.keys(sizes).map((name) => path.join(store.dir, "local", name)),
  );
  await expect(tray(page)).toContainText("16.0 MiB of 24.0 MiB");
  await expect(tray(page)).toContainText("1 failed");
}

export const objects: Views = {
  seed,
  views: [
    list("objects", select, false),
    { name: "objects-deleted", route: folder({ deleted: "1" }), shows: "draft-layout.txt", extra: true },
    {
      name: "objects-search",
      route: objectsRoute(bucket, { search: "1", sort: "largest", larger: "10 KiB" }),
      shows: "looked at all",
      extra: true,
    },
    {
      name: "objects-empty",
      route: objectsRoute(bucket, { prefix: "catalog/winter/" }),
      shows: "This folder is empty",
      extra: true,
    },
    { name: "objects-no-match", route: folder({ filter: "boots" }), shows: "No name begins with", extra: true },
    {
      name: "objects-loading",
      route: folder(),
      shows: "autumn",
      before: (page) => page.route(listing, () => {}),
      extra: true,
    },
    {
      name: "objects-error",
      route: folder(),
      shows: "Retry",
      before: (page) =>
        page.route(listing, (route) => route.fulfill(refusal(503, "ServiceUnavailable", "The cluster has no leader."))),
      extra: true,
    },
    {
      name: "objects-denied",
      route: objectsRoute(bucket),
      shows: "Folders that you can use",
      before: async (page) => {
        const Prefixes = [prefix, "press/"].map((Prefix, i) => ({ Prefix, List: true, Read: true, Write: i === 0 }));
        await page.route("**/ListAccessibleBuckets", (route) =>
          route.fulfill({ json: { Buckets: [{ Name: bucket, Prefixes }] } }),
        );
        await page.route(listing, (route) => route.fulfill(refusal(403, "AccessDenied", "Access Denied")));
      },
      extra: true,
    },
    list("objects-move", bulk("Move")),
    list("objects-copy-public", async (page) => {
      await bulk("Copy")(page);
      await page.getByLabel("To bucket").fill("website");
      await expect(dialog(page)).toContainText("will be public");
    }),
    list("objects-export", bulk("Export as CSV")),
    list("objects-gallery", async (page) => {
      await button(page, "Gallery").click();
      await expect(button(page, "campaign-banner.png").locator("img")).toHaveJSProperty("naturalWidth", 1024);
    }),
    list("objects-undelete-markers", async (page) => {
      await button(page, "Show deleted").click();
      await rowAction(page, "rejected/", "Undelete");
    }),
    list("objects-tag", bulk("Tag")),
    list("objects-size", bulk("Calculate size")),
    list("objects-rename", (page) => rowAction(page, "lookbook/", "Rename")),
    list("objects-new-folder", (page) => button(page, "New folder").click()),
    list("objects-delete", async (page) => {
      await bulk("Delete")(page);
      await page.getByLabel("Delete all versions").check();
      await expect(dialog(page)).toContainText("Soft delete keeps");
    }),
    list("objects-progress", async (page) => {
      await page.route(/x-key=archive.*alpine/, (route) =>
        route.fulfill(refusal(403, "QuotaExceeded", "The quota of the bucket is exceeded.")),
      );
      await page.route(/x-key=archive.*canvas/, (route) => route.fulfill({ status: 412 }));
      await bulk("Copy")(page);
      await page.getByLabel("To folder").fill("archive");
      await expect(dialog(page)).toContainText("3 objects");
      await button(dialog(page), "Copy").click();
      await expect(dialog(page)).toContainText("already exists");
      page.once("dialog", (question) => question.accept());
    }),
    details("object", "campaign-banner.png", "", "ETag", undefined, false),
    details("object-table", "prices.csv", "", "SKU-4100"),
    details("object-binary", "print-ready-files-for-the-store-windows-final-revision-3.zip", "", "in hexadecimal"),
    details("object-edit", "manifest.json", "", "ETag", click("Edit text")),
    details("object-enlarged", "campaign-banner.png", "", "ETag", click("Enlarge preview")),
    details("object-share", "campaign-banner.png", "", "ETag", async (page) => {
      await click("Share")(page);
      await expect(page.getByLabel("Link", { exact: true })).toBeVisible();
    }),
    details("object-metadata", "campaign-banner.png", "metadata", "approved"),
    details("object-metadata-edit", "campaign-banner.png", "metadata", "approved", click("Edit headers")),
    details("object-acl", "campaign-banner.png", "access", "Full control", click("Edit access control list")),
    details("object-versions", "campaign-banner.png", "versions", "Current"),
    details("object-deleted", "draft-layout.txt", "", "This object was deleted"),
    {
      name: "object-deleted-preview",
      route: folder({ deleted: "1", key: `${prefix}draft-layout.txt` }),
      shows: "This is the last one",
      extra: true,
    },
    ...[undefined, click("Edit retention")].map((open) => ({
      name: open ? "object-retention" : "object-access",
      route: objectsRoute("customer-invoices", { prefix: "2026/10/", key: "2026/10/invoice-48210.pdf", tab: "access" }),
      shows: "No retention",
      open,
      extra: true,
    })),
    list("uploads", upload),
    {
      ...list("uploads-interrupted"),
      open: (page) => expect(tray(page)).toContainText("An upload was interrupted"),
    },
    // This view also clears the interrupted upload, whose panel would cover the views that follow.
    list("objects-drop", async (page, store) => {
      await button(tray(page), "Discard").click();
      await expect(tray(page)).toBeHidden();
      await drop(page, [path.join(store.dir, "local")], false);
      await expect(page.getByText("Drop to upload")).toBeVisible();
    }),
  ],
};
