// Shows what a copy, move or rename affects, and starts it only after the user could see that.

import type { Bucket } from "../../../lib/buckets";
import { count, plural, visible } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { Impact } from "../../../ui/Impact";
import { Name } from "../../../ui/Values";
import { useDebounced } from "../../access/useDebounced";
import { useTableWarning } from "../../tables/warning";
import { hasCode, listCurrent } from "../store";
import { startJob } from "./JobDialog";
import type { Job, JobSpec } from "./job";
import { pathsOf, type Selection } from "./selection";
import { type Survey, surveyTransfer } from "./survey";
import { runTransfer, scopesOf, type Transfer, transferProblem } from "./transfer";
import { Changes, withUndo } from "./undo";

export const hasVersions = (bucket?: Bucket) => bucket?.Versioning === "Enabled" || bucket?.Versioning === "Suspended";

const namesMax = 3;

export function Affected({
  keys,
  one,
  many,
  children,
}: {
  keys: string[];
  one: string;
  many: string;
  children: string;
}) {
  if (keys.length === 0) return null;
  return (
    <>
      <p>
        <strong>{plural(keys.length, one, many)}.</strong> {children}
      </p>
      <ul class="affected mono small">
        {keys.slice(0, namesMax).map((key) => (
          <li key={key}>
            <Name value={key} />
          </li>
        ))}
        {keys.length > namesMax && <li>and {count(keys.length - namesMax)} more</li>}
      </ul>
    </>
  );
}

function Effects({ survey }: { survey: Survey }) {
  const affected = survey.exposed.length + survey.stillPublic.length + survey.existing.length > 0;
  if (!affected && survey.gaps.length === 0) return null;
  return (
    <Impact tone={affected ? "warn" : "info"}>
      <Affected keys={survey.exposed} one="object will be public" many="objects will be public">
        The bucket policy lets anyone download from the destination without credentials.
      </Affected>
      <Affected keys={survey.stillPublic} one="object stays public" many="objects stay public">
        An object keeps its ACL, which lets anyone download it under its new name.
      </Affected>
      <Affected keys={survey.existing} one="object already exists" many="objects already exist">
        {`You will be asked whether to replace or skip. ${survey.undoable ? "You can undo a replacement." : "There is no Undo for a replacement."}`}
      </Affected>
      {survey.gaps.length > 0 && <p>{survey.gaps.join(" ")}</p>}
    </Impact>
  );
}

/** Other errors are left to the transfer, because a user may write where it may not list. */
async function requireBucket({ bucket, to }: Transfer): Promise<void> {
  await listCurrent({ bucket, prefix: to, limit: 1 }).catch((error: unknown) => {
    if (hasCode(error, "NoSuchBucket", "InvalidBucketName")) throw new Error(`There is no bucket ${visible(bucket)}.`);
  });
}

export function useTransfer(selection: Selection, transfer: Transfer, bucket?: Bucket) {
  const problem = transferProblem(selection, transfer);
  const keepsACLs = transfer.move && transfer.bucket === selection.bucket && !hasVersions(bucket);
  const wanted = JSON.stringify(transfer);
  const settled = useDebounced(wanted) === wanted && !problem;
  const look = (signal?: AbortSignal) => surveyTransfer(selection, transfer, keepsACLs, signal);
  const shown = useQuery(async (signal) => (settled ? look(signal) : undefined), [wanted, settled]).data;
  const tables = useTableWarning(selection.bucket, transfer.move ? pathsOf(selection) : undefined);

  const start = async (spec: Omit<JobSpec, "work">) => {
    if (problem) throw new Error(problem);
    if (transfer.bucket !== selection.bucket) await requireBucket(transfer);
    await tables.confirmed();
    const { exposed, stillPublic, existing, undoable } = shown ?? (await look());
    if (!shown && (exposed.length + stillPublic.length > 0 || (existing.length > 0 && !undoable))) {
      throw new Error("Nothing was changed yet. Read the warning, and submit again.");
    }
    const changes = scopesOf(selection, transfer).map((scope) => new Changes(scope));
    const work = (job: Job) => runTransfer(job, selection, transfer, hasVersions(bucket), changes);
    const job = { ...spec, work, existing: existing.length };
    startJob(undoable ? withUndo(job, changes) : job);
  };
  const effects = (
    <>
      {shown && <Effects survey={shown} />}
      {tables.impact}
    </>
  );
  return { start, effects };
}
