// The workers that deliver the changes of buckets to notification targets and remotes.
import { Check, SkipForward } from "lucide";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { count, duration, exactTime, plural, visible } from "../../lib/format";
import type { BucketWorker } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Choice } from "../../ui/Field";
import { Menu } from "../../ui/Menu";
import { Notice } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { Badge, Status, Time } from "../../ui/Values";

const needs = "root";

export const isNotifier = (w: BucketWorker): boolean => w.worker.startsWith("notify/");

export const targetOf = (w: BucketWorker): string => w.worker.slice(w.worker.indexOf("/") + 1);

export const lagText = (changes: number, seconds: number): string =>
  changes > 0 ? `${plural(changes, "change")}, ${duration(seconds)}` : "None";

function Skip({ worker: w }: { worker: BucketWorker }) {
  const [which, setWhich] = useState<"oldest" | "all">("oldest");
  const { bucket, worker } = w;
  const all = which === "all";
  const oldest = useQuery((signal) => op("worker/list", { bucket, worker }, signal), [], { poll: 3000 }).data
    ?.oldest?.[0];
  const about = oldest ? `That of ${visible(oldest.key)} at ${exactTime(oldest.time_ms)}.` : "";
  return (
    <FormDialog
      title="Skip changes"
      submit="Skip"
      danger
      confirm={all ? bucket : undefined}
      done="Skipped"
      onSubmit={() => op("worker/skip", { bucket, worker, all })}
      command={minikv(["worker", "skip", bucket, worker], { all })}
    >
      <Choice
        label={`Changes of ${bucket} for ${targetOf(w)}`}
        value={which}
        onChange={setWhich}
        options={[
          ["oldest", "Only the oldest", `For a change that the target always refuses. ${about}`],
          ["all", "All that are pending", `${plural(w.lag_changes, "change")} at present.`],
        ]}
      />
      <Notice tone="warn">Skipped changes are never delivered to this target.</Notice>
    </FormDialog>
  );
}

function Acknowledge({ worker: w }: { worker: BucketWorker }) {
  const { bucket, worker } = w;
  return (
    <FormDialog
      title="Acknowledge lost changes"
      submit="Acknowledge"
      done="Acknowledged"
      onSubmit={() => op("worker/acknowledge", { bucket, worker })}
      command={minikv(["worker", "ack", bucket, worker])}
    >
      <p>
        {targetOf(w)} has missed {plural(w.lost, "change")} of {bucket}. Bring it up to date first: this only clears the
        warning, and delivers nothing.
      </p>
    </FormDialog>
  );
}

/** Why the target differs from the bucket, although no change may be pending. */
export function problemOf({ lost, parked, omitted, pair }: BucketWorker): string | undefined {
  if (pair?.role === "diverged") return "Diverged";
  if (pair?.role === "leaving" || pair?.handover) return "Switch in progress";
  if (lost > 0) return "Changes lost";
  if (parked) return `${plural(parked, "change")} parked`;
  return omitted ? `${plural(omitted, "object")} left out` : undefined;
}

function State({ worker: w }: { worker: BucketWorker }) {
  if (w.error) {
    return (
      <div class="two-lines">
        <Status tone="bad">Failing</Status>
        <span class="small wraps">{visible(w.error)}</span>
      </div>
    );
  }
  const problem = problemOf(w);
  if (problem) return <Status tone="warn">{problem}</Status>;
  if (w.pair?.role === "standby") return <Status tone="info">Standby</Status>;
  if (w.pair?.incomplete) return <Status tone="info">Filling the standby</Status>;
  if (w.lag_changes === 0) return <Status tone="good">Up to date</Status>;
  return <Status tone="info">{w.node ? "Delivering" : "Waiting for a gateway"}</Status>;
}

const menu = (w: BucketWorker) => (
  <Menu
    label={`Actions for ${targetOf(w)} of ${w.bucket}`}
    items={[
      {
        label: "Skip changes",
        icon: SkipForward,
        danger: true,
        needs,
        unavailable: w.lag_changes > 0 ? undefined : "No changes are pending.",
        run: () => openDialog(<Skip worker={w} />),
      },
      {
        label: "Acknowledge lost changes",
        icon: Check,
        needs,
        unavailable: w.lost > 0 ? undefined : "No changes were lost.",
        run: () => openDialog(<Acknowledge worker={w} />),
      },
    ]}
  />
);

const bucketColumns: Column<BucketWorker>[] = [
  {
    title: "Bucket",
    sort: (w) => w.bucket,
    cell: (w) =>
      w.bucket_deleted ? (
        <span class="nowrap">
          {w.bucket} <Badge>Deleted</Badge>
        </span>
      ) : (
        <a class="nowrap" href={href(["buckets", w.bucket, isNotifier(w) ? "notifications" : "replication"])}>
          {w.bucket}
        </a>
      ),
  },
  {
    title: "Kind",
    sort: (w) => w.worker,
    cell: (w) => <span class="nowrap">{isNotifier(w) ? "Notifications" : "Replication"}</span>,
  },
];

const columns: Column<BucketWorker>[] = [
  { title: "Target", sort: targetOf, cell: (w) => <span class="nowrap">{targetOf(w)}</span> },
  { title: "State", cell: (w) => <State worker={w} /> },
  {
    title: "Lag",
    numeric: true,
    sort: (w) => w.lag_seconds,
    cell: (w) => (
      <span title="Changes that no rule selects count until the worker has passed them.">
        {w.lag_changes > 0 && "Up to "}
        {lagText(w.lag_changes, w.lag_seconds)}
      </span>
    ),
  },
  {
    title: "Last delivery",
    sort: (w) => w.delivered_ms ?? 0,
    cell: (w) => (w.delivered_ms ? <Time value={w.delivered_ms} /> : <span class="muted">None recorded</span>),
  },
  { title: "Lost", numeric: true, sort: (w) => w.lost, cell: (w) => count(w.lost) },
  { title: "Skipped", numeric: true, cell: (w) => count(w.skipped) },
  { title: "Gateway", optional: true, cell: (w) => <span class="nowrap">{w.node}</span> },
  { title: "", cell: menu },
];

export function WorkerTable(props: { workers: BucketWorker[]; withBucket?: boolean; empty?: ComponentChildren }) {
  return (
    <Table
      label="Workers"
      rows={props.workers}
      rowKey={(w) => `${w.bucket} ${w.worker} ${w.bucket_deleted}`}
      columns={props.withBucket ? [...bucketColumns, ...columns] : columns}
      empty={props.empty}
    />
  );
}
