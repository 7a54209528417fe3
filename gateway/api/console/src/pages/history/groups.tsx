// How the groups of undo/changes and their callers are named.
import { count, plural, visible } from "../../lib/format";
import type { ChangeGroup } from "../../lib/ops.gen";
import { href } from "../../lib/router";

export type Caller = Pick<ChangeGroup, "access_key" | "user" | "lifecycle">;

export const isRestoreJob = ({ access_key: key = "" }: Caller): boolean => /^restore-[0-9a-f]{24}$/.test(key);

export function callerName(caller: Caller): string {
  if (caller.lifecycle) return "lifecycle rules";
  if (caller.user) return visible(caller.user.replace(/:[^:]*$/, ""));
  if (!caller.access_key) return "anonymous requests or TTLs";
  return isRestoreJob(caller) ? "a restore job" : "root";
}

/** Such as "412 objects deleted, 3 overwritten by ci". */
export function GroupTitle({ group }: { group: ChangeGroup }) {
  const { deleted, overwritten, versions, amended } = group;
  const parts = [
    deleted && `${plural(deleted, "object")} deleted`,
    overwritten && `${deleted ? count(overwritten) : plural(overwritten, "object")} overwritten`,
    versions && `${plural(versions, "version")} removed`,
    amended && `${plural(amended, "change")} of tags or ACLs`,
  ];
  return (
    <span>
      {parts.filter(Boolean).join(", ")} by <strong>{callerName(group)}</strong>
    </span>
  );
}

/** A link to a folder as it was just before a group. The parameter "before" only labels the moment. */
export const beforeHref = (bucket: string, folder: string, group: ChangeGroup): string =>
  href(["buckets", bucket], { prefix: folder, at: group.before, before: String(group.first_ms) });

export const timelineHref = (bucket: string, prefix: string): string =>
  href(["buckets", bucket, "history"], { prefix });
