// Computes the CRC32 of files and parts, so that reading them does not block the page.

import { buf } from "crc-32";

export interface ChecksumRequest {
  id: number;
  blob: Blob;
}

export type ChecksumReply = { id: number; checksum: string } | { id: number; error: string };

/** Bounds the memory that one request needs, whatever the size of its blob. */
const chunkBytes = 4 << 20;

async function checksumOf(blob: Blob): Promise<string> {
  let crc = 0;
  for (let offset = 0; offset < blob.size; offset += chunkBytes) {
    crc = buf(new Uint8Array(await blob.slice(offset, offset + chunkBytes).arrayBuffer()), crc);
  }
  return btoa(String.fromCharCode(crc >>> 24, (crc >>> 16) & 255, (crc >>> 8) & 255, crc & 255));
}

addEventListener("message", ({ data: { id, blob } }: MessageEvent<ChecksumRequest>) => {
  const reply = (message: ChecksumReply) => postMessage(message);
  checksumOf(blob).then(
    (checksum) => reply({ id, checksum }),
    (error: unknown) => reply({ id, error: error instanceof Error ? error.name : String(error) }),
  );
});
