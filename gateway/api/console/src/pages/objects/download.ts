// Downloads and previews use tickets: URLs that the browser can open without the proof header.

import { visible } from "../../lib/format";
import { jsonBody, post, request } from "../../lib/http";
import { toast, toastError } from "../../ui/Toast";
import { objectsOf, type Selection } from "./bulk/selection";
import { nameOf } from "./keys";
import type { ObjectRef } from "./store";

export interface Ticket {
  url: string;
  type?: "image" | "video" | "audio" | "pdf";
  /** Fields to post to the URL, for a selection that does not fit into one. */
  form?: Record<string, string>;
}

export function ticketFor({ bucket, key, versionId }: ObjectRef, mode: "show" | "save", signal?: AbortSignal) {
  return post<Ticket>("ticket", { bucket, key, version_id: versionId, mode }, signal);
}

/** The browser streams the response to disk, so its size does not matter. */
function save({ url, form: fields }: Ticket): void {
  if (!fields) {
    Object.assign(document.createElement("a"), { href: url, download: "" }).click();
    return;
  }
  // In a new tab, an error cannot replace the console and end its uploads.
  const form = Object.assign(document.createElement("form"), { method: "post", action: url, target: "_blank" });
  for (const [name, value] of Object.entries(fields)) {
    form.append(Object.assign(document.createElement("input"), { type: "hidden", name, value }));
  }
  document.body.appendChild(form).submit();
  form.remove();
}

export const download = (object: ObjectRef): Promise<void> => ticketFor(object, "save").then(save, toastError);

export function zipName({ bucket, folder, entries, prefixes }: Selection): string {
  const only = entries.length === 0 && prefixes.length === 1 && prefixes[0]?.endsWith("/") ? prefixes[0] : folder;
  return `${nameOf(only).replace(/^\.+|\/$/g, "") || bucket}.zip`;
}

export async function downloadZip(selection: Selection): Promise<void> {
  const { bucket, folder, prefixes } = selection;
  const zip = { keys: objectsOf(selection).map(({ key }) => key), prefixes, base: folder, name: zipName(selection) };
  const slow = setTimeout(() => toast(`Preparing ${visible(zip.name)}`, "info"), 500);
  try {
    // The browser would report a refusal as a failed download, without the reason. The server checks
    // all objects before the first byte, so the status of a request is enough to know.
    await (await request("api/objects/zip", jsonBody({ bucket, ...zip }))).body?.cancel();
    save(await post<Ticket>("ticket", { bucket, zip }));
  } catch (error) {
    toastError(error);
  }
  clearTimeout(slow);
}
