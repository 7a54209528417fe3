// Files for the browser to upload, and the ways to give them to it.
import { createCipheriv, createHash } from "node:crypto";
import { closeSync, mkdirSync, openSync, writeSync } from "node:fs";
import path from "node:path";
import type { Page } from "@playwright/test";

export const MiB = 1 << 20;

/** Writes bytes that depend only on the file's name, and returns their SHA-256. */
export function writeSample(file: string, size: number): string {
  mkdirSync(path.dirname(file), { recursive: true });
  const seed = createHash("md5").update(path.basename(file)).digest();
  const [cipher, hash, descriptor] = [
    createCipheriv("aes-128-ctr", seed, seed),
    createHash("sha256"),
    openSync(file, "w"),
  ];
  for (let left = size; left > 0; left -= MiB) {
    const chunk = cipher.update(Buffer.alloc(Math.min(left, MiB)));
    hash.update(chunk);
    writeSync(descriptor, chunk);
  }
  closeSync(descriptor);
  return hash.digest("hex");
}

export async function sha256Of(response: Response): Promise<string> {
  const hash = createHash("sha256");
  await response.body?.pipeTo(new WritableStream({ write: (chunk) => void hash.update(chunk) }));
  return hash.digest("hex");
}

/** Drags files and folders from the disk onto the page, as the operating system does. */
export async function drop(page: Page, files: string[], finish = true): Promise<void> {
  const session = await page.context().newCDPSession(page);
  const event = { x: (page.viewportSize()?.width ?? 0) / 2, y: 300, data: { items: [], files, dragOperationsMask: 1 } };
  await session.send("Input.dispatchDragEvent", { type: "dragEnter", ...event });
  await session.send("Input.dispatchDragEvent", { type: "dragOver", ...event });
  if (finish) await session.send("Input.dispatchDragEvent", { type: "drop", ...event });
}
