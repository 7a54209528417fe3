// Copies one object inside the store. No data passes through the browser.

import { messageOf } from "../../lib/http";
import { s3XML } from "../../lib/s3";
import { text } from "../../lib/xml";
import { abortMultipart, completeMultipart, createMultipart, type Part, partSizeFor } from "./multipart";
import { copySource, type Head, hasCode, metadataHeaders, type ObjectRef, storageHeaders, tagHeaders } from "./store";

export interface Copy {
  source: ObjectRef;
  /** The copy fails with 412 if the source is no longer this. */
  head: Head;
  destination: ObjectRef;
  /** If-Match or If-None-Match for the destination. */
  conditions: Record<string, string>;
  /** Headers of the new object in addition to, or instead of, those of the source. */
  headers?: Record<string, string>;
  /** Replaces all stored headers and user metadata. */
  metadata?: Record<string, string>;
  signal?: AbortSignal;
}

/** A part takes a few seconds to encrypt, which is less than proxies wait for a response. */
const partBytes = 256 << 20;

/**
 * CopyObject moves no data and takes objects of any size, unless it must encrypt them again. Then
 * the limit is 5 GiB, and larger objects are copied in parts.
 */
export async function copyObject(copy: Copy): Promise<void> {
  const { source, head, destination, metadata } = copy;
  const headers = { ...storageHeaders(head, source.bucket === destination.bucket), ...copy.headers };
  const from = { "x-amz-copy-source": copySource(source), "x-amz-copy-source-if-match": head.etag };
  const replacement = metadata && { ...metadata, "x-amz-metadata-directive": "REPLACE" };
  try {
    await s3XML({
      method: "PUT",
      ...destination,
      headers: { ...headers, ...from, ...copy.conditions, ...replacement },
    });
  } catch (error) {
    if (!hasCode(error, "InvalidRequest") || !messageOf(error).includes("larger than the maximum")) throw error;
    await copyInParts(copy, headers, from);
  }
}

async function copyInParts(copy: Copy, headers: Record<string, string>, from: Record<string, string>): Promise<void> {
  const { source, head, destination, conditions, metadata, signal } = copy;
  const { bucket, key } = destination;
  const upload = await createMultipart(bucket, key, {
    // Like CopyObject, this never turns an encrypted object into a plain one.
    ...(head.headers.has("x-amz-server-side-encryption") && (await encryptionIn(bucket))),
    ...headers,
    ...(metadata ?? metadataHeaders(head)),
    ...(await tagHeaders(source, head)),
  });
  try {
    const partSize = partSizeFor(head.size, partBytes);
    const parts: Part[] = [];
    for (let start = 0; start < head.size; start += partSize) {
      const [number, size] = [parts.length + 1, Math.min(partSize, head.size - start)];
      const query = { uploadId: upload.uploadId, partNumber: number };
      const range = { "x-amz-copy-source-range": `bytes=${start}-${start + size - 1}` };
      const result = await s3XML({ method: "PUT", bucket, key, query, headers: { ...from, ...range }, signal });
      parts.push({ number, size, etag: text(result, "ETag"), checksum: text(result, "ChecksumCRC32") });
    }
    await completeMultipart(upload, parts, conditions);
  } catch (error) {
    // The error of the copy matters more than one of cleaning up.
    await abortMultipart(upload).catch(() => {});
    throw error;
  }
}

/** The headers that get a new object encrypted: none if the bucket has a default. */
function encryptionIn(bucket: string): Promise<Record<string, string>> {
  return s3XML({ bucket, query: { encryption: "" } }).then(
    () => ({}),
    () => ({ "x-amz-server-side-encryption": "AES256" }),
  );
}
