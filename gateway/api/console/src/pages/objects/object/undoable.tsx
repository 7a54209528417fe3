// Undo for the forms that change one object.

import { findBucket } from "../../../lib/buckets";
import { isAllowed } from "../../../lib/permissions";
import { useQuery } from "../../../lib/query";
import { Impact } from "../../../ui/Impact";
import { toast, undoAction } from "../../../ui/Toast";
import { undoOf } from "../bulk/JobDialog";
import type { JobSpec } from "../bulk/job";
import { removeNewest } from "../bulk/remove";
import { beginUndo, Changes, type Scope, undoPeriod } from "../bulk/undo";
import { headObject, listVersions, type ObjectRef } from "../store";
import { onObject } from "./editing";

const scopeOf = ({ bucket, key }: ObjectRef): Scope => ({ bucket, keys: [key], prefixes: [], keep_new: true });

/** Returns an Undo that deletes the version which the next write adds, if the user may do that. */
async function beginVersionUndo(object: ObjectRef): Promise<JobSpec["undo"]> {
  const { bucket, key } = object;
  const settings = await findBucket(bucket);
  if (settings?.Versioning !== "Enabled" || settings.ObjectLock) return undefined;
  const rights = ["s3:DeleteObjectVersion", "s3:ListBucketVersions"].map((action) =>
    isAllowed(onObject(action, object)),
  );
  if ((await Promise.all(rights)).includes(false)) return undefined;
  const newest = async () =>
    (await listVersions({ bucket, prefix: key, limit: 2 })).entries.filter((e) => e.key === key);
  const [before] = await newest();
  return async () => {
    const [added, below] = await newest();
    // The newest version is this user's only if no other was added.
    if (!added?.versionId || below?.kind !== "object" || below.versionId !== before?.versionId) return undefined;
    const versions = [{ key, versionId: added.versionId }];
    return { doing: "Restoring", did: "Restored", work: (job) => removeNewest(job, bucket, versions) };
  };
}

/**
 * Writes an object again and reports that, with Undo if the user can revert it. With `mayBeDeleted`,
 * Undo may have to delete the object again, which needs more permissions.
 */
export async function writeWithUndo(
  object: ObjectRef,
  done: string,
  write: () => Promise<unknown>,
  mayBeDeleted = false,
): Promise<void> {
  const changes = new Changes({ ...scopeOf(object), keep_new: !mayBeDeleted });
  changes.add(object.key);
  const undo = (await beginUndo(changes)) ?? (await beginVersionUndo(object).catch(() => undefined));
  await write();
  toast(done, "good", await undoOf({ undo }));
}

/**
 * Reports a change of tags or the ACL, with an Undo that writes the earlier value back. A restore would
 * add a version instead, and leave a public ACL on the version that was changed.
 */
export async function reportAmendment(
  object: ObjectRef,
  done: string,
  read: (object: ObjectRef) => Promise<unknown>,
  writeBack: () => Promise<unknown>,
): Promise<void> {
  const state = async () => {
    const [{ etag, headers }, value] = await Promise.all([headObject(object), read(object)]);
    return JSON.stringify([etag, headers.get("x-amz-version-id"), headers.get("Last-Modified"), value]);
  };
  const saved = await state().catch(() => undefined);
  const revert = async () => {
    if ((await state()) !== saved) throw new Error("Nothing was undone, because the object has changed again.");
    await writeBack();
  };
  toast(done, "good", saved ? undoAction(revert, "Restored 1 object") : undefined);
}

/** Returns a warning if writing the object again leaves the user no way back to `what`. */
export function useFinalWarning(object: ObjectRef, what: string) {
  const isFinal = async (signal: AbortSignal) =>
    (await findBucket(object.bucket, signal))?.Versioning !== "Enabled" && (await undoPeriod(scopeOf(object))) === 0;
  if (!useQuery(isFinal, [], { manual: true }).data) return undefined;
  return <Impact tone="warn">This replaces {what}. There is no Undo.</Impact>;
}
