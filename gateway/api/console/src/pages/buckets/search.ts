// What Ctrl-K finds of buckets and objects.
import { Database, File, Folder, Plus, Search } from "lucide";
import { isS3URI, parseAddress } from "../../lib/address";
import { admin } from "../../lib/admin";
import type { Destination } from "../../lib/area";
import { listBuckets } from "../../lib/buckets";
import { visible } from "../../lib/format";
import { href, route } from "../../lib/router";
import type { Step } from "../objects/find";
import { folderOf } from "../objects/keys";
import { bucketTabs } from "./tabs";

/** The open bucket comes first. */
async function nearestBuckets(signal: AbortSignal) {
  const [area, open] = route.value.path;
  const all = await listBuckets(signal);
  return area === "buckets" ? all.sort((a, b) => Number(b.Name === open) - Number(a.Name === open)) : all;
}

export async function destinations(signal: AbortSignal): Promise<Destination[]> {
  const buckets = await nearestBuckets(signal);
  return [
    {
      kind: "Action",
      label: "Create bucket",
      icon: Plus,
      needsAny: [{ action: "s3:CreateBucket", resource: "*" }],
      go: async () => (await import("./CreateBucket")).createBucket(),
    },
    ...buckets.map(({ Name }) => ({ kind: "Bucket", label: Name, icon: Database, go: href(["buckets", Name]) })),
    ...buckets.flatMap((b) =>
      bucketTabs(b.Name, b)
        .slice(1)
        .map(({ path, label, ...rest }) => ({
          ...rest,
          kind: "Tab",
          label: `${label} of ${b.Name}`,
          icon: Database,
          go: href(["buckets", b.Name, path]),
        })),
    ),
  ];
}

function objectAt(bucket: string, key: string): Destination {
  const prefix = folderOf(key);
  const [kind, icon, query] = prefix === key ? ["Folder", Folder, { prefix }] : ["Object", File, { prefix, key }];
  return { kind, icon, label: visible(`${bucket}/${key}`), go: href(["buckets", bucket], query) };
}

/** Each bucket or folder costs the server up to half a second. */
const searchedMax = 8;

/** Takes one step of a search in the first buckets, and offers the full search wherever that was not enough. */
export async function searchObjects(name: string, signal: AbortSignal): Promise<Destination[]> {
  if (name.length < 3) return [];
  const buckets = await nearestBuckets(signal);
  const address = parseAddress(name);
  if (isS3URI(name) || (name.includes("/") && buckets.some((b) => b.Name === address.bucket))) {
    return address.bucket ? [objectAt(address.bucket, address.key)] : [];
  }
  const places = buckets.flatMap(({ Name: bucket, List, Prefixes = [] }) =>
    List ? { bucket, prefix: "" } : Prefixes.filter((p) => p.List).map((p) => ({ bucket, prefix: p.Prefix })),
  );
  const find = (place: object) =>
    admin<Step>("objects/find", { ...place, name, limit: 5 }, signal).catch(() => undefined);
  const steps = await Promise.all(places.slice(0, searchedMax).map(find));
  return [
    ...places.flatMap(({ bucket }, i) => steps[i]?.objects?.map(({ key }) => objectAt(bucket, key)) ?? []),
    ...places
      .filter((_, i) => !steps[i] || steps[i].cursor)
      .map(({ bucket, prefix }) => ({
        kind: "Action",
        label: visible(`Find “${name}” in ${bucket}/${prefix}`),
        icon: Search,
        go: href(["buckets", bucket], { prefix, search: "1", name }),
      })),
  ];
}
