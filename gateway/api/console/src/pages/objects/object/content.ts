// Decides how an object is previewed, and reads what that needs. Stored bytes reach the page only as
// text nodes, or through a ticket whose type the server has chosen.

import { s3 } from "../../../lib/s3";
import { type Ticket, ticketFor } from "../download";
import { extensionOf } from "../keys";
import { type Head, hasStatus, type ObjectRef, target } from "../store";
import { decode, type Encoding, gunzip, isGzip } from "./encoding";

export interface TextContent {
  kind: "text";
  text: string;
  encoding: Encoding;
  gzip: boolean;
  /** The number of bytes that the text was decoded from, and whether the object has no more. */
  size: number;
  whole: boolean;
}

export type Content = { kind: "media"; ticket: Ticket } | TextContent | { kind: "binary"; start: Uint8Array };

/** Limits what is read and what it is decompressed to, because a page is slow to lay out more. */
const textBytesMax = 1 << 20;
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
  if (head.size === 0) return { kind: "text", text: "", encoding: "UTF-8", gzip: false, size: 0, whole: true };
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
  const gzip = isGzip(start);
  if (!gzip && !decode(start, start.length === head.size)) return { kind: "binary", start };
  const stored = start.length < head.size ? await read(textBytesMax) : start;
  const { bytes, whole } = gzip
    ? await gunzip(stored, textBytesMax)
    : { bytes: stored, whole: head.size <= textBytesMax };
  const decoded = (whole || bytes.length > 0) && decode(bytes, whole);
  return decoded ? { kind: "text", ...decoded, gzip, size: bytes.length, whole } : { kind: "binary", start };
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
