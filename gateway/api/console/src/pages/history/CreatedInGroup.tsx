// The history knows a rename only as a deletion, and the new name as one more new object.
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { plural } from "../../lib/format";
import type { BucketPlan, RestoreRequest } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { Checkbox } from "../../ui/Field";

const etagsOf = ({ changes }: BucketPlan, kind: string): string =>
  changes
    .flatMap((change) => (change.kind === kind ? (change.etag ?? change.key) : []))
    .sort()
    .join();

/** Whether a plan deletes just such objects as it brings back, and as the plan without them does. */
function looksLikeRename(withNew: BucketPlan, without: BucketPlan): boolean {
  const { deleted, undeleted } = withNew.counts;
  const isComplete = withNew.changes.length >= deleted + undeleted;
  const sameObjects = isComplete && etagsOf(withNew, "added") === etagsOf(withNew, "deleted");
  return deleted === undeleted && undeleted === without.counts.undeleted && sameObjects;
}

/** Offers to delete the objects that a group's caller created meanwhile. That is the default for a rename. */
export function useCreatedInGroup(request: RestoreRequest, without: BucketPlan | undefined) {
  const load = async (signal: AbortSignal) =>
    request.group ? (await op("undo/plan", { ...request, with_new: true }, signal)).buckets[0] : undefined;
  const { data: plan, updated, error } = useQuery(load, [], { manual: true });
  const [chosen, setChosen] = useState<boolean>();
  const number = plan?.counts.deleted ?? 0;
  const included = !!plan && !!without && number > 0 && (chosen ?? looksLikeRename(plan, without));
  const field = number > 0 && (
    <Checkbox
      label={`Also delete the ${plural(number, "object")} that this caller created meanwhile`}
      hint="After a rename, these are the new names."
      value={included}
      onChange={setChosen}
    />
  );
  return { included, field, pending: !!request.group && !updated && error === undefined };
}
