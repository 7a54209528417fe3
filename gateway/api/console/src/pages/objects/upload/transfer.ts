// One attempt to upload one file. An attempt can be broken off at any point: the next one asks the
// store what has arrived, and sends only the rest.

import { attempt as tryTo } from "../../../lib/address";
import {
  abortMultipart,
  completeMultipart,
  createMultipart,
  listParts,
  type Multipart,
  type Part,
  partSizeFor,
} from "../multipart";
import { inParallel } from "../parallel";
import { hasCode, hasStatus, headObject } from "../store";
import { checksumOf } from "./checksum";
import { type BatchRecord, journal, multipartId } from "./journal";
import { connections, send } from "./send";

export interface Upload {
  batch: BatchRecord;
  key: string;
  file: File;
  /** Whether an object that has the key may be replaced. */
  replace: boolean;
  /** Whether an earlier attempt may have stored the file without our knowing. */
  uncertain: boolean;
  multipart?: Multipart;
  /** The checksums of the parts that this page has read, by part number. */
  checksums?: Map<number, string>;
}

export interface Attempt {
  signal: AbortSignal;
  /** Reports how many bytes of the file the store has or is receiving. */
  progress(bytes: number): void;
}

/** "unchanged": the store has these bytes already. "exists": it has others under the key. */
export type Outcome = "stored" | "unchanged" | "exists";

const singleBytesMax = 16 << 20;
const partBytes = 8 << 20;

/** A smaller file is sent sooner than the store is asked whether its key exists. */
const askFirstBytes = 1 << 20;

export async function transfer(upload: Upload, attempt: Attempt): Promise<Outcome> {
  const { file, replace, uncertain } = upload;
  if (uncertain || (!replace && file.size > askFirstBytes)) {
    const found = await lookUp(upload, attempt.signal);
    if (found === "unchanged" || (found === "exists" && !replace)) return found;
  }
  try {
    await (file.size > singleBytesMax ? putParts : putWhole)(upload, attempt, replace ? {} : { "If-None-Match": "*" });
    return "stored";
  } catch (error) {
    if (!hasStatus(error, 412)) throw error;
    // The request of an earlier attempt can arrive after this one has looked.
    return (uncertain && (await lookUp(upload, attempt.signal))) || "exists";
  }
}

async function lookUp({ batch, key, file, uncertain }: Upload, signal: AbortSignal) {
  try {
    const { size, headers } = await headObject({ bucket: batch.bucket, key }, signal);
    const stored = headers.get("x-amz-checksum-crc32");
    const comparable = uncertain && size === file.size && stored !== null;
    return comparable && stored === (await checksumOf(file)) ? "unchanged" : "exists";
  } catch (error) {
    // Some users may write but not read, and SSE-C objects answer 400. If-None-Match finds those.
    if (hasStatus(error, 400, 403, 404)) return undefined;
    throw error;
  }
}

/** Browsers read a text without a charset as Windows-1252, so one with UTF-8 characters gets it. */
async function typeOf(file: File): Promise<Record<string, string>> {
  if (!file.type.startsWith("text/")) return file.type ? { "Content-Type": file.type } : {};
  const start = await file.slice(0, singleBytesMax).arrayBuffer();
  const text = tryTo(() =>
    new TextDecoder("utf-8", { fatal: true }).decode(start, { stream: start.byteLength < file.size }),
  ).value;
  const needsCharset = text !== undefined && text.length < start.byteLength;
  return { "Content-Type": needsCharset ? `${file.type}; charset=utf-8` : file.type };
}

async function putWhole({ batch, key, file }: Upload, attempt: Attempt, conditions: Record<string, string>) {
  const headers = { ...conditions, ...(await typeOf(file)), "x-amz-checksum-crc32": await checksumOf(file) };
  await send({ bucket: batch.bucket, key, headers, body: file, ...attempt });
}

async function putParts(upload: Upload, { signal, progress }: Attempt, conditions: Record<string, string>) {
  const { file } = upload;
  const [multipart, stored] = await openMultipart(upload, signal);
  const { bucket, key, uploadId } = multipart;
  const partSize = partSizeFor(file.size, partBytes);
  const numbers = Array.from({ length: Math.ceil(file.size / partSize) }, (_, i) => i + 1);
  const parts: Part[] = [];
  upload.checksums ??= new Map();
  const { checksums } = upload;
  let total = 0;

  // One more lane than connections, so that the next checksum is ready when a part ends.
  await inParallel(numbers, connections + 1, async (number) => {
    signal.throwIfAborted();
    const body = file.slice((number - 1) * partSize, number * partSize);
    let counted = 0;
    const count = (bytes: number) => {
      total += bytes - counted;
      counted = bytes;
      progress(total);
    };
    const old = stored.get(number);
    const checksum = (old && checksums.get(number)) ?? (await checksumOf(body));
    checksums.set(number, checksum);
    if (old?.checksum === checksum && old.size === body.size) {
      parts.push(old);
    } else {
      const [query, headers] = [{ uploadId, partNumber: number }, { "x-amz-checksum-crc32": checksum }];
      const etag = await send({ bucket, key, query, headers, body, signal, progress: count });
      parts.push({ number, etag, checksum, size: body.size });
    }
    count(body.size);
  });
  signal.throwIfAborted();
  await completeMultipart(multipart, parts, conditions);
  upload.multipart = undefined;
  await journal.delete("multiparts", multipartId(upload.batch.id, key));
}

/** Continues the upload that an earlier attempt or an earlier page began, or begins one. */
async function openMultipart(upload: Upload, signal: AbortSignal): Promise<[Multipart, Map<number, Part>]> {
  const { batch, key, file } = upload;
  const id = multipartId(batch.id, key);
  upload.multipart ??= await journal.get("multiparts", id);
  if (upload.multipart) {
    try {
      return [upload.multipart, await listParts(upload.multipart, signal)];
    } catch (error) {
      if (!hasCode(error, "NoSuchUpload", "AccessDenied")) throw error;
      await abortMultipart(upload.multipart).catch(() => {});
    }
  }
  upload.multipart = await createMultipart(batch.bucket, key, await typeOf(file));
  await journal.put("multiparts", { id, batch: batch.id, ...upload.multipart });
  return [upload.multipart, new Map()];
}
