// The requests of a multipart upload, which uploads and large copies share.

import { s3, s3XML } from "../../lib/s3";
import { children, text, toXML } from "../../lib/xml";
import { hasCode } from "./store";

export interface Multipart {
  bucket: string;
  key: string;
  uploadId: string;
}

export interface Part {
  number: number;
  etag: string;
  size: number;
  /** CRC32 in base64. */
  checksum: string;
}

/** Parts have `least` bytes, or more if 10,000 of them would not hold the object. */
export function partSizeFor(size: number, least: number): number {
  const mebibyte = 1 << 20;
  return Math.max(least, Math.ceil(size / 10_000 / mebibyte) * mebibyte);
}

/** The object gets the CRC32 of all its bytes, which can be compared with that of a file. */
export async function createMultipart(bucket: string, key: string, given: Record<string, string>): Promise<Multipart> {
  const headers = { ...given, "x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT" };
  const result = await s3XML({ method: "POST", bucket, key, query: { uploads: "" }, headers });
  return { bucket, key, uploadId: text(result, "UploadId") };
}

export async function listParts({ bucket, key, uploadId }: Multipart, signal: AbortSignal): Promise<Map<number, Part>> {
  const parts = new Map<number, Part>();
  for (let marker = "0"; ;) {
    const result = await s3XML({ bucket, key, query: { uploadId, "part-number-marker": marker }, signal });
    for (const part of children(result, "Part")) {
      const number = Number(text(part, "PartNumber"));
      const [etag, checksum] = [text(part, "ETag"), text(part, "ChecksumCRC32")];
      parts.set(number, { number, etag, checksum, size: Number(text(part, "Size")) });
    }
    if (text(result, "IsTruncated") !== "true") return parts;
    marker = text(result, "NextPartNumberMarker");
  }
}

export async function completeMultipart(upload: Multipart, parts: Part[], headers: Record<string, string>) {
  const { bucket, key, uploadId } = upload;
  const Part = parts
    .toSorted((a, b) => a.number - b.number)
    .map((part) => ({ PartNumber: part.number, ETag: part.etag, ChecksumCRC32: part.checksum }));
  const body = toXML("CompleteMultipartUpload", { Part });
  await s3XML({ method: "POST", bucket, key, query: { uploadId }, headers, body });
}

export async function abortMultipart({ bucket, key, uploadId }: Multipart): Promise<void> {
  try {
    await s3({ method: "DELETE", bucket, key, query: { uploadId } });
  } catch (error) {
    if (!hasCode(error, "NoSuchUpload", "NoSuchBucket")) throw error;
  }
}
