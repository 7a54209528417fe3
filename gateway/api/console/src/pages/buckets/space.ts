// The space that buckets take, with versions, history and uploads, in all accounts that the user may see.
import { allPages, op } from "../../lib/admin";
import { type Bucket, listBuckets } from "../../lib/buckets";
import { bytes } from "../../lib/format";
import { isDenied } from "../../lib/http";
import { href } from "../../lib/router";
import { user } from "../../lib/session";

interface Usage {
  BucketName: string;
  Account?: string;
  Objects: number;
  Bytes: number;
  UploadBytes?: number;
}

async function listUsage(signal: AbortSignal, listed?: Promise<Bucket[]>): Promise<Usage[]> {
  if (user().root) return allPages<Usage>("usage/ListUsage", "Buckets", { All: true, MaxItems: 1000 }, signal);
  return (await (listed ?? listBuckets(signal))).flatMap((b) => (b.Usage ? { BucketName: b.Name, ...b.Usage } : []));
}

/** Returns the bytes that soft delete and snapshots keep for each bucket, as far as the user may know. */
async function keptBytes(signal: AbortSignal): Promise<Map<string, number>> {
  const kept = new Map<string, number>();
  try {
    let after: string | undefined;
    do {
      const page = await op("undo/status", { after }, signal);
      for (const b of page.buckets) {
        kept.set(b.bucket, (kept.get(b.bucket) ?? 0) + b.bytes + b.metadata_bytes + b.snapshot_bytes);
      }
      after = page.next;
    } while (after);
  } catch (error) {
    if (!isDenied(error)) throw error;
  }
  return kept;
}

export interface Space {
  name: string;
  /** Set for a bucket of another account. */
  account?: string;
  objects: number;
  size: number;
  /** What the size consists of. */
  parts: string;
  link: string;
}

/** Returns the buckets whose size the user may see, the largest first. */
export async function listSpace(signal: AbortSignal, listed?: Promise<Bucket[]>): Promise<Space[]> {
  const [all, kept] = await Promise.all([listUsage(signal, listed), keptBytes(signal)]);
  const sized = all.map(({ BucketName: name, Account = user().account, Objects, Bytes, UploadBytes = 0 }) => {
    const account = Account === user().account ? undefined : Account;
    const history = kept.get(name) ?? 0;
    return {
      name,
      account,
      objects: Objects,
      size: Bytes + UploadBytes + history,
      parts: `${bytes(Bytes)} of objects and versions, ${bytes(history)} of history, ${bytes(UploadBytes)} of uploads`,
      link: account ? href(["accounts"], { account }) : href(["buckets", name]),
    };
  });
  return sized.toSorted((a, b) => b.size - a.size);
}
