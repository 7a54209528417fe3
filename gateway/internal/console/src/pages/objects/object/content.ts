// Decides how an object is previewed, and reads what that needs. Stored bytes reach the page only as
// text nodes, or through a ticket whose type the server has chosen.

import { s3 } from "../../../lib/s3";
import { type Ticket, ticketFor } from "../download";
import { extensionOf } from "../keys";
import { type Head, hasStatus, type ObjectRef, target } from "../store";

export type Content =
  | { kind: "media"; ticket: Ticket }
  | { kind: "text"; text: string; whole: boolean }
  | { kind: "binary"; start: Uint8Array };

export const textBytesMax = 1 << 20;
const binaryBytesMax = 4096;

const mediaTypes = /^(image\/|video\/|audio\/|application\/pdf)/;
const mediaExtensions = /^(png|jpe?g|gif|webp|avif|svg|mp4|webm|mp3|ogg|wav|flac|pdf)$/;

export const typeOf = (head: Head): string => head.headers.get("X-Minikv-Stored-Content-Type")?.toLowerCase() ?? "";

/** Without `media`, even an image is read as text or bytes: the browser could not show it. */
export async function readContent(
  object: ObjectRef,
  head: Head,
  media: boolean,
  signal?: AbortSignal,
): Promise<Content> {
  if (head.size === 0) return { kind: "text", text: "", whole: true };
  if (media && (mediaTypes.test(typeOf(head)) || mediaExtensions.test(extensionOf(object.key)))) {
    try {
      return { kind: "media", ticket: await ticketFor(object, "show", signal) };
    } catch (error) {
      if (!hasStatus(error, 400)) throw error;
    }
  }
  const read = async (length: number) => {
    const headers = { Range: `bytes=0-${length - 1}`, "If-Match": head.etag };
    return new Uint8Array(await (await s3({ ...target(object), headers, signal })).arrayBuffer());
  };
  const start = await read(binaryBytesMax);
  if (decode(start, head.size) === undefined) return { kind: "binary", start };
  const text = decode(start.length < head.size ? await read(textBytesMax) : start, head.size);
  return text === undefined ? { kind: "binary", start } : { kind: "text", text, whole: head.size <= textBytesMax };
}

/** Returns the text, or undefined if the bytes are not the start of a text in UTF-8. */
function decode(bytes: Uint8Array, size: number): string | undefined {
  try {
    // The byte order mark is kept, so that an edit does not remove it.
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, {
      stream: bytes.length < size,
    });
    return text.includes("\0") ? undefined : text;
  } catch {
    return undefined;
  }
}

/** Reads up to `limit` records of RFC 4180. */
export function parseCSV(text: string, separator: string, limit: number): string[][] {
  const records: string[][] = [];
  const record: string[] = [];
  let field = "";
  let quoted = false;
  for (let i = 0; i < text.length && records.length < limit; i++) {
    const c = text[i];
    if (quoted && c === '"' && text[i + 1] === '"') field += text[i++];
    else if (c === '"' && (quoted || field === "")) quoted = !quoted;
    else if (!quoted && (c === separator || c === "\n")) {
      record.push(field);
      field = "";
      if (c === "\n") records.push(record.splice(0));
    } else if (quoted || c !== "\r") field += c;
  }
  return record.length > 0 || field !== "" ? [...records, [...record, field]] : records;
}

export function hexDump(bytes: Uint8Array, width: number): string {
  const lines: string[] = [];
  for (let offset = 0; offset < bytes.length; offset += width) {
    const line = [...bytes.subarray(offset, offset + width)];
    const hex = line.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const text = line.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${offset.toString(16).padStart(4, "0")}  ${hex.padEnd(3 * width)} ${text}`);
  }
  return lines.join("\n");
}
