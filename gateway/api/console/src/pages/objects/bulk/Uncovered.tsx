// An older version has an ACL of its own, so making it current can make the object public.

import { isAllowed } from "../../../lib/permissions";
import { useQuery } from "../../../lib/query";
import { Impact } from "../../../ui/Impact";
import { accessBlock } from "../../buckets/documents";
import { compareKeys } from "../keys";
import { getACL, isPublicRead } from "../object/acl";
import { inParallel } from "../parallel";
import { Affected } from "./Effects";
import { aclsMax } from "./survey";

type Version = { key: string; versionId?: string };

const unchecked = "A version returns with its own ACL, which may be public";

async function publicOf(bucket: string, versions: Version[], signal?: AbortSignal) {
  const keys: string[] = [];
  if (versions.length === 0) return { keys, gap: "" };
  const mayReadBlock = await isAllowed({ action: "s3:GetBucketPublicAccessBlock", resource: bucket });
  if (mayReadBlock && (await accessBlock.load(bucket, signal))?.IgnorePublicAcls) return { keys, gap: "" };
  let gap = versions.length > aclsMax ? `${unchecked}; only the first ${aclsMax} ACLs were checked.` : "";
  const sample = versions.slice(0, aclsMax);
  const readable = await Promise.all(
    sample.map(({ key }) => isAllowed({ action: "s3:GetObjectVersionAcl", resource: `${bucket}/${key}` })),
  );
  if (readable.includes(false)) gap = `${unchecked}; checking that needs s3:GetObjectVersionAcl.`;
  await inParallel(
    sample.filter((_, i) => readable[i]),
    3,
    async ({ key, versionId }) => {
      if ((await getACL({ bucket, key, versionId }, signal)).grants.some(isPublicRead)) keys.push(key);
    },
  );
  return { keys: keys.sort(compareKeys), gap };
}

/** Names the public ones among the versions that a form makes current. `find` runs again when `key` changes. */
export function useUncovered(bucket: string, find: (signal?: AbortSignal) => Promise<Version[]>, key: unknown[]) {
  const look = (signal?: AbortSignal) =>
    find(signal)
      .then((versions) => publicOf(bucket, versions, signal))
      .catch(() => ({ keys: [], gap: `${unchecked}; the ACLs could not be checked.` }));
  const shown = useQuery(look, key, { manual: true }).data;
  /** Throws if the form was submitted before it could warn. */
  const confirmed = async () => {
    if (!shown && (await look()).keys.length > 0) {
      throw new Error("Nothing was changed yet. Read the warning, and submit again.");
    }
  };
  const impact = shown && (shown.keys.length > 0 || shown.gap !== "") && (
    <Impact tone={shown.keys.length > 0 ? "warn" : "info"}>
      <Affected keys={shown.keys} one="object will be public" many="objects will be public">
        The version that becomes current has an ACL that lets anyone download it.
      </Affected>
      {shown.gap && <p>{shown.gap}</p>}
    </Impact>
  );
  return { confirmed, impact };
}
