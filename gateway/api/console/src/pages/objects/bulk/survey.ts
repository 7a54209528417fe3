// What a copy, move or rename would replace or expose.

import { findBucket } from "../../../lib/buckets";
import { isAllowed } from "../../../lib/permissions";
import { checkAnonymous } from "../../access/policy";
import { accessBlock, policy } from "../../buckets/documents";
import { compareKeys } from "../keys";
import { justBefore } from "../list/backwards";
import { getACL, isPublicRead } from "../object/acl";
import { inParallel } from "../parallel";
import { listCurrent } from "../store";
import type { Selection } from "./selection";
import { destinationOf, scopesOf, type Transfer, walkSources } from "./transfer";
import { undoPeriod } from "./undo";

/** The lists have keys of the destination. */
export interface Survey {
  existing: string[];
  /** Public by the policy of the destination. */
  exposed: string[];
  /** Public by an ACL that the object keeps. */
  stillPublic: string[];
  /** Sentences about what was not checked. */
  gaps: string[];
  undoable: boolean;
}

// These bound the requests that a dialog makes before the user has decided.
const keysMax = 1000;
export const aclsMax = 100;
const listingsMax = 20;

async function existingOf({ bucket, to }: Transfer, keys: string[], signal?: AbortSignal): Promise<string[]> {
  const found: string[] = [];
  let rest = keys.filter((key) => !key.endsWith("/")).sort(compareKeys);
  for (let i = 0; rest[0] !== undefined; i++) {
    if (i === listingsMax) throw new Error("The destination is too large.");
    const page = await listCurrent({ bucket, prefix: to, after: justBefore(rest[0]), signal });
    const listed = new Set(page.entries.map(({ key }) => key));
    found.push(...rest.filter((key) => listed.has(key)));
    rest = page.truncated ? rest.filter((key) => compareKeys(key, page.last) > 0) : [];
  }
  return found;
}

export async function surveyTransfer(
  selection: Selection,
  transfer: Transfer,
  keepsACLs: boolean,
  signal?: AbortSignal,
): Promise<Survey> {
  const { bucket } = transfer;
  const gaps: string[] = [];
  const gap = (text: string) => () => {
    gaps.push(text);
    return [];
  };
  const may = (action: string, resource = bucket) => isAllowed({ action, resource });
  const sources: string[] = [];
  for await (const entries of walkSources(selection, transfer, signal)) {
    if (sources.push(...entries.map(({ key }) => key)) > keysMax) break;
  }
  if (sources.splice(keysMax).length > 0) gaps.push("Only the first 1,000 objects were checked.");
  const keys = sources.map((key) => destinationOf(transfer, key)).filter(Boolean);
  const block = async () =>
    (await may("s3:GetBucketPublicAccessBlock")) ? accessBlock.load(bucket, signal) : undefined;

  const byPolicy = async () => {
    if (!(await may("s3:GetBucketPolicy"))) {
      if ((await findBucket(bucket, signal))?.Public === false) return [];
      throw new Error("The policy cannot be read.");
    }
    const document = await policy.load(bucket, signal);
    if (!document || keys.length === 0 || (await block())?.RestrictPublicBuckets) return [];
    const checks = keys.map((key) => ({ Action: "s3:GetObject", Resource: `${bucket}/${key}` }));
    const results = await checkAnonymous(document, checks, signal);
    if (results.length < keys.length || results.some((result) => !result.Allowed && result.MissingContextValues)) {
      gaps.push("Conditions of the bucket policy may make objects at the destination public.");
    }
    const allowed = keys.filter((_, i) => results[i]?.Allowed);
    if (allowed.length > 0 && (await findBucket(bucket, signal))?.KMSKey) {
      gaps.push("That does not apply to an object with a KMS key, which new objects of this bucket get by default.");
    }
    return allowed;
  };

  const byACL = async () => {
    if (!keepsACLs || (await block())?.IgnorePublicAcls) return [];
    if (!(await may("s3:GetObjectAcl", `${bucket}/${sources[0]}`))) throw new Error("The ACLs cannot be read.");
    if (sources.length > aclsMax)
      gaps.push(`A public ACL stays with its object; only the first ${aclsMax} ACLs were checked.`);
    const found: string[] = [];
    await inParallel(sources.slice(0, aclsMax), 3, async (key) => {
      if ((await getACL({ bucket, key }, signal)).grants.some(isPublicRead)) found.push(destinationOf(transfer, key));
    });
    return found.sort(compareKeys);
  };

  const [existing, exposed, stillPublic, periods] = await Promise.all([
    existingOf(transfer, keys, signal).catch(gap("The console cannot tell which objects exist at the destination.")),
    byPolicy().catch(gap("The console cannot tell whether the destination is public.")),
    byACL().catch(gap("A public ACL stays with its object; the ACLs could not be checked.")),
    Promise.all(scopesOf(selection, transfer).map(undoPeriod)),
  ]);
  return { existing, exposed, stillPublic, gaps, undoable: !periods.includes(0) };
}
