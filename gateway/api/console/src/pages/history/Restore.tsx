// Undelete and point-in-time restore: the preview, and the progress of the job.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { count, plural, visible } from "../../lib/format";
import type {
  BucketPlan,
  ChangingCaller,
  RestoreCounts,
  RestoreJob,
  RestorePlan,
  RestoreRequest,
} from "../../lib/ops.gen";
import { reloadAll, useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { ShowCommand } from "../../ui/Command";
import { Dialog, FormDialog, openDialog, useCloseDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input, Select } from "../../ui/Field";
import { Loaded, Notice, type Tone } from "../../ui/States";
import { Table } from "../../ui/Table";
import { runAction } from "../../ui/Toast";
import { Facts, Meter, Name, Size, Status, Time } from "../../ui/Values";
import { useDebounced } from "../access/useDebounced";
import { sentence } from "../cluster/Health";
import { useCreatedInGroup } from "./CreatedInGroup";
import { useDeletedSince } from "./DeletedSince";
import { callerName } from "./groups";
import { isOn, momentOf, momentText, periodText, targetOf, undoRight, useSoftDelete } from "./state";
import "./history.css";

type Request = RestoreRequest & { bucket: string };

const actions: Record<string, string> = {
  added: "Undelete",
  modified: "Revert",
  deleted: "Delete",
  versions: "Restore versions",
  conflict: "Skip: changed later",
};

const changesOf = (n: RestoreCounts) => n.undeleted + n.reverted + n.deleted + n.versions;

const effectOf = (plan?: BucketPlan) => plan && [countsText(plan.counts), plan.changes];

export function countsText(n: RestoreCounts): string {
  const parts = [
    n.undeleted && `${count(n.undeleted)} undeleted`,
    n.reverted && `${count(n.reverted)} reverted`,
    n.deleted && `${count(n.deleted)} deleted`,
    n.versions && `${plural(n.versions, "version")} restored`,
    n.conflicts && `${count(n.conflicts)} skipped`,
  ];
  return parts.filter(Boolean).join(", ") || "No changes";
}

const states: Record<string, [Tone, string]> = {
  running: ["info", "Running"],
  waiting: ["warn", "Waiting"],
  done: ["good", "Finished"],
  failed: ["bad", "Failed"],
  canceled: ["warn", "Canceled"],
};

export function JobState({ job }: { job: RestoreJob }) {
  const [tone, word] = states[job.state] ?? ["info", job.state];
  const partly = job.state === "done" && (job.incomplete || job.counts.conflicts > 0);
  return <Status tone={partly ? "warn" : tone}>{partly ? "Finished in part" : word}</Status>;
}

export const isActive = (job: RestoreJob): boolean => job.state === "running" || job.state === "waiting";

export const cancelJob = (id: string): Promise<void> =>
  runAction(() => op("undo/cancel", { ids: [id] }), "The restore is canceled");

export const objectsText = (job: RestoreJob): string =>
  `${job.narrowed ? "Part of " : ""}${targetOf(job.bucket, job.prefix)}`;

export const undoJob = ({ bucket, prefix, id }: RestoreJob): Promise<void> =>
  openRestore(
    "Undo a restore",
    { bucket, prefix, to: id, access_key: `restore-${id}` },
    { about: <p>This reverts what the restore job did. All other changes stay.</p> },
  );

/** total is the number of changes in the preview. */
export function Progress({ id, total, undoable }: { id: string; total?: number; undoable?: boolean }) {
  const close = useCloseDialog();
  const [ended, setEnded] = useState(false);
  const query = useQuery((signal) => op("undo/jobs", { ids: [id] }, signal), [id], { poll: ended ? 0 : 500 });
  const job = query.data?.jobs[0];
  const active = !job || isActive(job);
  useEffect(() => {
    setEnded(!active);
    if (!active) reloadAll();
  }, [active]);
  const footer = (
    <>
      {job && active && (
        <Button needs={undoRight("Restore", job.bucket, job.prefix)} onClick={() => cancelJob(id)}>
          Cancel the restore
        </Button>
      )}
      {job && !active && undoable && changesOf(job.counts) > job.counts.versions && (
        <Button
          onClick={() => {
            close();
            undoJob(job);
          }}
        >
          Undo
        </Button>
      )}
      <Button kind="primary" onClick={close}>
        {active ? "Continue in the background" : "Done"}
      </Button>
    </>
  );
  return (
    <Dialog title="Restore job" footer={footer}>
      <Loaded query={query} rows={3}>
        {() =>
          job && (
            <>
              {active && !!total && <Meter value={changesOf(job.counts)} max={total} label="Progress of the restore" />}
              <div role="status">
                <Facts
                  rows={[
                    ["State", <JobState key="state" job={job} />],
                    ["Objects", <Name key="objects" value={objectsText(job)} />],
                    ["Keys examined", count(job.counts.examined)],
                    ["Result", countsText(job.counts)],
                  ]}
                />
              </div>
              {job.error && <Notice tone={active ? "warn" : "bad"}>{sentence(job.error)}</Notice>}
              {job.incomplete && <Notice tone="warn">Some of the objects that it needed were no longer kept.</Notice>}
              {job.conflicts && (
                <Notice tone="warn" title={`Skipped ${plural(job.counts.conflicts, "key")} that changed later`}>
                  {job.conflicts.slice(0, 10).map((key) => (
                    <p key={key}>{visible(key)}</p>
                  ))}
                </Notice>
              )}
            </>
          )
        }
      </Loaded>
      <ShowCommand command={minikv(["undo", "jobs", id])} />
    </Dialog>
  );
}

function Preview({ plan }: { plan: BucketPlan }) {
  const { counts, changes } = plan;
  const warnings = [
    plan.partial && "That moment is no longer kept. The oldest kept state is restored, and nothing is deleted.",
    counts.public > 0 && `${plural(counts.public, "object returns", "objects return")} with a public ACL.`,
    counts.unencrypted > 0 && `Unencrypted data replaces ${plural(counts.unencrypted, "encrypted object")}.`,
    plan.retention && "Restored objects get the bucket's default retention.",
    plan.lifecycle && "The bucket's lifecycle rules may expire restored objects again.",
  ].filter((line) => typeof line === "string");
  return (
    <>
      {plan.recreate && <p>The bucket is created again, with its policy and settings.</p>}
      <h3>Preview: {countsText(counts)}</h3>
      {warnings.map((line) => (
        <Notice tone="warn" key={line}>
          {line}
        </Notice>
      ))}
      {changes.length > 0 && (
        <div class="card planned">
          <Table
            label="Planned changes"
            rows={changes}
            rowKey={(c) => `${c.kind} ${c.key}`}
            columns={[
              { title: "Key", cell: (c) => <Name value={c.key} /> },
              { title: "Action", sort: (c) => c.kind, cell: (c) => actions[c.kind] ?? c.kind },
              { title: "Changed", sort: (c) => c.time_ms ?? 0, cell: (c) => c.time_ms && <Time value={c.time_ms} /> },
              { title: "Size", numeric: true, cell: (c) => <Size value={c.size} /> },
            ]}
          />
        </div>
      )}
      {changes.length >= 1000 && <p class="muted small">The preview lists only the first 1,000 keys.</p>}
    </>
  );
}

const callerText = (caller: ChangingCaller): string =>
  callerName(caller) + (caller.access_key ? ` (${visible(caller.access_key)})` : "");

/** Shows what becomes of the bucket's configuration, and who made changes if the filter matches none. */
function Report({ plan, onPick }: { plan: RestorePlan; onPick: (caller: ChangingCaller) => void }) {
  return (
    <>
      {plan.settings?.map(({ setting, remains }) => (
        <Notice tone={remains ? "warn" : "info"} key={setting}>
          {remains ? `The setting ${setting} is not reverted: ${remains}.` : `The setting ${setting} is reverted.`}
        </Notice>
      ))}
      {plan.unmatched && (
        <Notice tone="warn" title="No change in that time matches">
          <p>
            {plan.callers
              ? "Check the name, or choose one of the callers who made changes:"
              : "No other caller is known to have made one."}
          </p>
          <div class="row wrap">
            {plan.callers?.map((caller) => (
              <Button
                key={callerText(caller)}
                class="caller"
                disabled={!caller.access_key && !caller.lifecycle}
                onClick={() => onPick(caller)}
              >
                {callerText(caller)}: {plural(caller.changes, "change")}
              </Button>
            ))}
          </div>
        </Notice>
      )}
    </>
  );
}

function commandOf(request: Request): string[] {
  const { bucket, keys, prefixes = [], to, group, access_key: key, user, lifecycle, partial } = request;
  const command = (prefix?: string, exact?: boolean) => {
    const target = targetOf(bucket, prefix);
    if (request.undelete) return minikv(["undelete", target], { since: to, exact, yes: true });
    return minikv(["undo", "restore", target], {
      to,
      group,
      key,
      user,
      lifecycle,
      exact,
      partial,
      "with-new": request.with_new,
      yes: true,
    });
  };
  if (!keys) return [command(request.prefix, request.exact)];
  return [...keys.map((name) => command(name, true)), ...prefixes.map((prefix) => command(prefix))];
}

interface Options {
  /** Replaces the sentence that says what the restore does. */
  about?: ComponentChildren;
  /** Makes an undelete begin with only the last run of deletions. */
  latest?: boolean;
  onStart?: () => void;
}

function Restore({ title, base, about, latest = false, onStart }: Options & { title: string; base: Request }) {
  const whole = useQuery((signal) => op("undo/plan", base, signal), [], { manual: true });
  const all = whole.data?.buckets[0];
  const listed = all && all.changes.length >= all.counts.undeleted ? all.changes : undefined;
  const choosesSince = !!base.undelete && (latest || !base.to) && !base.exact;
  const deleted = useDeletedSince(
    listed?.map((c) => c.time_ms ?? 0),
    latest && choosesSince,
  );
  const [by, setBy] = useState<"" | "access_key" | "user" | "lifecycle">("");
  const [who, setWho] = useState("");
  const [partial, setPartial] = useState(false);
  const named = by === "access_key" || by === "user";
  const created = useCreatedInGroup(base, all);
  const request: Request = { ...base, ...(by && { [by]: named ? who.trim() : true }), ...(partial && { partial }) };
  if (created.included) request.with_new = true;
  if (deleted.since) request.to = momentOf(new Date(deleted.since));
  // A plan reads every changed key, so it waits until the user has stopped typing.
  const wanted = named && !who.trim() ? "" : JSON.stringify(request);
  const changed = wanted !== JSON.stringify(base);
  const ready = useDebounced(wanted) === wanted && wanted !== "" && changed;
  const narrower = useQuery(async (signal) => (ready ? op("undo/plan", request, signal) : undefined), [wanted, ready], {
    manual: true,
  });
  const query = changed ? narrower : whole;
  const plan = query.data?.buckets[0];
  const state = useSoftDelete(base.bucket).data;
  const replaces = !!plan && plan.counts.deleted + plan.counts.reverted > 0;
  const final = replaces && !!state && !isOn(state);
  // A bucket that keeps changing must still be restorable, so each request is held back only once.
  const heldBack = useRef("");
  const checkPreview = async () => {
    if (base.undelete || heldBack.current === wanted) return;
    const now = (await op("undo/plan", request)).buckets[0];
    if (JSON.stringify(effectOf(now)) === JSON.stringify(effectOf(plan))) return;
    heldBack.current = wanted;
    query.reload();
    throw new Error(
      "Nothing was restored, because objects have changed since the preview. Stop their writers, check the new preview, and submit again.",
    );
  };
  const start = async () => {
    if (!query.data || created.pending) throw new Error("The preview is not ready. Check it, and submit again.");
    if (query.data.unmatched)
      throw new Error("No change in that time matches. Choose one of the callers in the preview.");
    if (plan && !plan.recreate && changesOf(plan.counts) === 0 && !query.data.settings)
      throw new Error("There is nothing to restore.");
    await checkPreview();
    const { jobs, skipped } = await op("undo/restore", request);
    if (!jobs[0]) throw new Error(sentence(skipped?.[0]?.reason ?? "There is nothing to restore"));
    openDialog(<Progress id={jobs[0].id} total={plan && changesOf(plan.counts)} undoable={!state || isOn(state)} />);
    onStart?.();
  };
  const pick = (caller: ChangingCaller) => {
    setBy(caller.lifecycle ? "lifecycle" : "access_key");
    setWho(caller.access_key ?? "");
  };
  const target = base.keys ? "the selection" : <strong>{visible(targetOf(base.bucket, base.prefix))}</strong>;
  return (
    <FormDialog
      title={title}
      submit={base.group ? "Revert" : base.undelete && !plan?.recreate ? "Undelete" : "Restore"}
      danger={replaces}
      confirm={final ? base.bucket : undefined}
      wide
      onSubmit={start}
      command={() => commandOf(request)}
    >
      {about ? (
        about
      ) : base.undelete ? (
        <p>This brings back what was deleted from {target}. It replaces nothing.</p>
      ) : (
        <p>
          This returns {target} to {visible(momentText(base.to ?? ""))}.
          {state && isOn(state) && ` You can undo that on the History tab, for up to ${periodText(state.seconds)}.`}
        </p>
      )}
      {final && (
        <Notice tone="warn">
          Soft delete is off for the bucket. Create a snapshot first to keep its present state.
        </Notice>
      )}
      {choosesSince && deleted.fields}
      {created.field}
      {!base.undelete && !base.access_key && !base.group && (
        <>
          <div class="columns fields">
            <Field label="Revert the changes of">
              <Select
                value={by}
                onChange={setBy}
                options={[
                  ["", "Everybody"],
                  ["access_key", "One access key"],
                  ["user", "One user or role"],
                  ["lifecycle", "Lifecycle rules"],
                ]}
              />
            </Field>
            {named && (
              <Field label={by === "user" ? "User or role" : "Access key"}>
                <Input value={who} onChange={setWho} mono required />
              </Field>
            )}
          </div>
          {(partial || query.error !== undefined) && (
            <Checkbox
              label="If that moment is no longer kept, restore the oldest one and delete nothing"
              value={partial}
              onChange={setPartial}
            />
          )}
        </>
      )}
      <Loaded query={created.pending ? { reload: query.reload } : query} rows={3}>
        {(answer) =>
          answer && (
            <>
              {[...(answer.notes ?? []), ...(answer.skipped ?? []).map((s) => s.reason)].map((note) => (
                <Notice key={note}>{sentence(note)}</Notice>
              ))}
              <Report plan={answer} onPick={pick} />
              {!answer.unmatched && (plan ? <Preview plan={plan} /> : <h3>Preview: No changes</h3>)}
            </>
          )
        }
      </Loaded>
    </FormDialog>
  );
}

export const openRestore = (title: string, request: Request, options: Options = {}): Promise<void> =>
  openDialog(<Restore title={title} base={request} {...options} />);
