// The buckets that take the most space, of all accounts that the user may see.
import { allPages, op } from "../../lib/admin";
import { listBuckets } from "../../lib/buckets";
import { bytes } from "../../lib/format";
import { isDenied } from "../../lib/http";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { user } from "../../lib/session";
import { Loaded } from "../../ui/States";
import { Meter, Size } from "../../ui/Values";

interface Usage {
  BucketName: string;
  Account?: string;
  Bytes: number;
  UploadBytes?: number;
}

async function listUsage(signal: AbortSignal): Promise<Usage[]> {
  if (user().root) return allPages<Usage>("usage/ListUsage", "Buckets", { All: true, MaxItems: 1000 }, signal);
  return (await listBuckets(signal)).flatMap((b) => (b.Usage ? { BucketName: b.Name, ...b.Usage } : []));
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

async function listLargest(signal: AbortSignal) {
  const [all, kept] = await Promise.all([listUsage(signal), keptBytes(signal)]);
  const sized = all.map(({ BucketName: name, Account = user().account, Bytes, UploadBytes = 0 }) => {
    const history = kept.get(name) ?? 0;
    return {
      name,
      size: Bytes + UploadBytes + history,
      parts: `${bytes(Bytes)} of objects and versions, ${bytes(history)} of history, ${bytes(UploadBytes)} of uploads`,
      link: Account === user().account ? href(["buckets", name]) : href(["accounts"], { account: Account }),
    };
  });
  return sized.toSorted((a, b) => b.size - a.size).slice(0, 5);
}

export function Largest() {
  return (
    <Loaded query={useQuery(listLargest, [], { poll: 30_000 })}>
      {(largest) =>
        largest.length === 0 ? (
          <p class="muted">There is no bucket whose size you may see.</p>
        ) : (
          <div class="largest">
            {largest.map(({ name, size, parts, link }) => (
              <div key={name} title={parts}>
                <a href={link}>{name}</a>
                <Meter value={size} max={largest[0]?.size ?? 0} label={`Size of ${name}`} />
                <Size value={size} />
              </div>
            ))}
          </div>
        )
      }
    </Loaded>
  );
}
