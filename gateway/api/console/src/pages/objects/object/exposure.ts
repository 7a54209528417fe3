// Whether an object can be downloaded without credentials.

import { findBucket } from "../../../lib/buckets";
import { isAllowed } from "../../../lib/permissions";
import { checkAnonymous, type Decision } from "../../access/policy";
import { accessBlock, policy } from "../../buckets/documents";
import { getTags, type ObjectRef } from "../store";
import { getACL, isPublicRead } from "./acl";

/** What makes an object public. It is "unknown" if the user may not read enough to tell, or a condition decides. */
export type Exposure = "acl" | "policy" | "none" | "unknown";

async function policyDecision(
  object: ObjectRef,
  Action: string,
  signal?: AbortSignal,
): Promise<Decision["Decision"] | undefined> {
  const { bucket, key } = object;
  if (!(await isAllowed({ action: "s3:GetBucketPolicy", resource: bucket }))) return undefined;
  const document = await policy.load(bucket, signal);
  if (!document) return "implicitDeny";
  const tags = /ExistingObjectTag/i.test(document) ? await getTags(object, signal).catch(() => []) : [];
  const Context = Object.fromEntries(tags.map(([name, value]) => [`s3:ExistingObjectTag/${name}`, [value]]));
  const [result] = await checkAnonymous(document, [{ Action, Resource: `${bucket}/${key}`, Context }], signal);
  return result?.MissingContextValues && !result.Allowed ? undefined : result?.Decision;
}

/** kmsKey is the ARN of the object's KMS key, if it has one. */
export async function exposureOf(object: ObjectRef, kmsKey: string | null, signal?: AbortSignal): Promise<Exposure> {
  const { bucket, key, versionId } = object;
  if (kmsKey && kmsKey === (await findBucket(bucket, signal))?.KMSKey) return "none";
  const action = versionId ? "s3:GetObjectVersion" : "s3:GetObject";
  const [decision, acl] = await Promise.all([
    policyDecision(object, action, signal),
    isAllowed({ action: `${action}Acl`, resource: `${bucket}/${key}` }).then((may) =>
      may ? getACL(object, signal) : undefined,
    ),
  ]);
  if (decision === "explicitDeny") return "none";
  const byACL = acl?.grants.some(isPublicRead);
  if (byACL || decision === "allowed") {
    const readable = await isAllowed({ action: "s3:GetBucketPublicAccessBlock", resource: bucket });
    const block = readable ? await accessBlock.load(bucket, signal) : undefined;
    if (byACL && !block?.IgnorePublicAcls) return "acl";
    if (decision === "allowed" && !block?.RestrictPublicBuckets) return "policy";
  }
  return acl && decision ? "none" : "unknown";
}
