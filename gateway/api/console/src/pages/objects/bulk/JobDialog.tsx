// The progress of an action on many objects, its question about existing ones, and its failures.

import { useEffect, useMemo } from "preact/hooks";
import { count, plural, visible } from "../../../lib/format";
import { isOffline, messageOf } from "../../../lib/http";
import { reloadAll } from "../../../lib/query";
import { Button, CopyButton } from "../../../ui/Button";
import { Dialog, openDialog, useCloseDialog } from "../../../ui/Dialog";
import { ErrorNotice, Notice } from "../../../ui/States";
import { announce, toast } from "../../../ui/Toast";
import { Meter } from "../../../ui/Values";
import { ExistsQuestion } from "../ExistsQuestion";
import { Job, type JobSpec, type Progress } from "./job";

const succeeded = ({ state, failed, skipped }: Progress) => state === "finished" && failed + skipped === 0;

function resultOf({ did, noun = "object" }: JobSpec, { done, skipped, failed }: Progress): string {
  const parts = [
    `${did} ${plural(done, noun)}`,
    skipped && `${count(skipped)} skipped`,
    failed && `${count(failed)} failed`,
  ];
  return parts.filter(Boolean).join(", ");
}

/** Returns the action of the button Undo for a job that has ended. */
export async function undoOf(spec: Pick<JobSpec, "undo">): Promise<(() => void) | undefined> {
  const reverse = await spec.undo?.().catch((error) => toast(`Undo is not available. ${messageOf(error)}`, "bad"));
  return reverse ? () => startJob({ ...reverse, repeatable: true }) : undefined;
}

/** Runs a job. One that succeeds at once shows only a message. */
export function startJob(spec: JobSpec): void {
  const job = new Job();
  const ask = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", ask);
  setTimeout(() => succeeded(job.progress.value) || openDialog(<JobDialog job={job} spec={spec} />), 250);
  job.run(spec.work).then(async (progress) => {
    if (progress.done > 0) job.undo.value = await undoOf(spec);
    removeEventListener("beforeunload", ask);
    if (succeeded(progress)) {
      toast(resultOf(spec, progress), progress.done > 0 ? "good" : "info", job.undo.value);
      spec.onSuccess?.();
    } else {
      announce(resultOf(spec, progress));
    }
    reloadAll();
  });
}

function JobDialog({ job, spec }: { job: Job; spec: JobSpec }) {
  const close = useCloseDialog();
  const progress = job.progress.value;
  const question = job.question.value;
  const { state, done, skipped, failed, failures } = progress;
  const over = state === "finished" || state === "stopped";
  const handled = done + skipped + failed;
  const list = useMemo(() => failures.length > 0 && <Failures failures={failures} />, [failures]);
  useEffect(() => {
    if (succeeded(progress)) close();
  }, [state]);
  const undo = () => {
    close();
    job.undo.value?.();
  };
  const retry = () => {
    close();
    startJob(spec);
  };
  const footer = (
    <>
      {job.undo.value && <Button onClick={undo}>Undo</Button>}
      <Button
        kind={over ? "primary" : "plain"}
        busy={state === "stopping"}
        onClick={() => (over ? close() : job.stop())}
      >
        {over ? "Done" : "Stop"}
      </Button>
    </>
  );
  return (
    <Dialog
      title={over ? resultOf(spec, progress) : `${spec.doing} ${spec.noun ?? "object"}s`}
      locked={!over}
      footer={footer}
    >
      {!over && (
        <div class="stack tight">
          {spec.total !== undefined && <Meter label="Progress" value={handled} max={spec.total} />}
          <p class="muted tabular">
            {resultOf(spec, progress)}
            {spec.total !== undefined && spec.total > handled && ` · ${count(spec.total - handled)} to go`}
          </p>
        </div>
      )}
      {question && <ExistsQuestion example={question.key} number={spec.existing} answer={question.answer} />}
      {state === "stopped" && (
        <Notice tone="warn" title="Stopped before the end">
          What was done stays done. You can repeat the action for the rest.
        </Notice>
      )}
      <ErrorNotice error={progress.error} retry={spec.repeatable && isOffline(progress.error) ? retry : undefined} />
      {over && skipped > 0 && <p>Skipped objects already exist at the destination. Neither copy was changed.</p>}
      {list}
      {failed > failures.length && <p class="hint">The list has the first {count(failures.length)} failures.</p>}
    </Dialog>
  );
}

function Failures({ failures }: Pick<Progress, "failures">) {
  const text = failures.map(({ key, error }) => `${visible(key)}\t${messageOf(error)}`).join("\n");
  return (
    <div class="stack tight">
      <div class="row">
        <h3 class="grow">Failures</h3>
        <CopyButton label="Copy the list of failures" text={text} />
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
      <ul class="failures" tabIndex={0} aria-label="Failures">
        {failures.map(({ key, error }, i) => (
          <li key={i}>
            <code>{visible(key)}</code>
            <p class="small bad">{messageOf(error)}</p>
          </li>
        ))}
      </ul>
    </div>
  );
}
