// Background jobs: their list, and the details of one.
import type { ComponentChildren } from "preact";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, count, duration, plural, visible } from "../../lib/format";
import { useStatus } from "../../lib/health";
import type {
  CompactAnswer,
  ContentsAnswer,
  JobInfo,
  OriginCopied,
  RepairAnswer,
  RepoBackupAnswer,
  RepoProgress,
  VerifyAnswer,
} from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { href, setParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { CodeBlock, ShowCommand } from "../../ui/Command";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Drawer } from "../../ui/Page";
import { Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Facts, Meter, Status, Time } from "../../ui/Values";

const titles: Record<string, string> = {
  verify: "Verification",
  "verify/contents": "Content check",
  repair: "Repair",
  compact: "Compaction",
  "origin/copy": "Copy from origin",
  "repo/backup": "Backup",
};

/** Returns a job's figures so far. The first three summarize it. */
function figures({ operation, result, progress }: JobInfo): [string, string][] {
  const data = result ?? progress;
  if (!data) return [];
  if (operation === "verify") {
    const v = data as VerifyAnswer;
    return [
      ["Objects checked", count(v.objects)],
      [v.repaired ? "Replicas repaired" : "Bad replicas", count(v.bad)],
      ["Data read", bytes(v.bytes_read)],
      ["Replicas checked", count(v.replicas)],
      ["Replicas not reachable", count(v.unchecked)],
      ["Blobs without an intact replica", count(v.lost)],
      ["Objects without data", count(v.dangling)],
      ["Wrong checksums", count(v.checksums_wrong)],
    ];
  }
  if (operation === "verify/contents") {
    const c = data as ContentsAnswer;
    return [
      ["Objects checked", count(c.objects)],
      ["Wrong", count(c.wrong)],
      ["Unreadable", count(c.unread)],
      ["Skipped (SSE-C)", count(c.sealed)],
      ["Data read", bytes(c.bytes_read)],
    ];
  }
  if (operation === "repair") {
    const r = data as RepairAnswer;
    return [
      ["Replicas restored", count(r.copied)],
      ["Still missing", count(r.missing)],
      ["Cannot be repaired", count(r.unrepairable)],
      ["Data copied", bytes(r.copied_bytes)],
    ];
  }
  if (operation === "compact") {
    const volumes = (data as CompactAnswer).volumes ?? [];
    return [
      ["Space freed", bytes(volumes.reduce((sum, v) => sum + v.freed_bytes, 0))],
      ["Volumes", count(volumes.length)],
    ];
  }
  if (operation === "repo/backup") {
    const b = data as RepoProgress & Partial<RepoBackupAnswer>;
    const rows: [string, string][] = [
      b.backup ? ["Backup ID", b.backup.id] : ["Step", b.step],
      ["Data copied", bytes(b.copied_bytes)],
      ["Written to the repository", bytes(b.written_bytes)],
    ];
    if (b.backup?.lacks) rows.push(["Lacks", visible(b.backup.lacks.join("; "))]);
    if (b.problems) rows.push(["Problems", b.problems.join("; ")]);
    return rows;
  }
  const o = data as OriginCopied;
  return [
    ["Objects copied", count(o.objects)],
    ["Failed", count(o.failed)],
    ["Data copied", bytes(o.bytes)],
    ...(o.missing_bytes ? [["Space missing for the rest", bytes(o.missing_bytes)] satisfies [string, string]] : []),
    ...(o.losses ?? []).map((l): [string, string] => [`Not copied: ${l.property}`, l.reason]),
  ];
}

/** Words a finding of any kind of job. */
function findingText(finding: unknown): string {
  if (typeof finding === "string") return finding;
  const { kind, blob, volume, bucket, key, text, cause, reason, error } = finding as Record<string, string | undefined>;
  if (blob) return `The replica of blob ${blob} on volume ${volume} was ${kind ?? reason}.`;
  const subject = key ? [bucket, key].filter(Boolean).join("/") : volume && error && `Volume ${volume}`;
  const problem = text ?? cause ?? error ?? reason;
  return problem ? [subject || kind, problem].filter(Boolean).join(": ") : JSON.stringify(finding);
}

function JobState({ job: { state, problems, operation, result } }: { job: JobInfo }) {
  if (state === "running") return <Status tone="info">Running</Status>;
  if (operation === "verify" && (result as VerifyAnswer | undefined)?.repaired)
    return <Status tone="good">Repaired</Status>;
  if (state === "finished")
    return <Status tone={problems ? "warn" : "good"}>{problems ? "Found problems" : "Finished"}</Status>;
  return <Status tone={state === "failed" ? "bad" : "warn"}>{state.charAt(0).toUpperCase() + state.slice(1)}</Status>;
}

/** How far a job has come, if its total is known. */
function Progress({ job }: { job: JobInfo }) {
  const status = useStatus().data;
  const p = (job.progress ?? {}) as Partial<VerifyAnswer & RepairAnswer & RepoProgress>;
  const blobs = status?.volumes.reduce((sum, v) => sum + v.blobs, 0) ?? 0;
  const shares: Record<string, [number, number]> = {
    verify: [(p.objects ?? 0) + (p.replicas ?? 0), (status?.counts?.objects ?? 0) + blobs],
    "verify/contents": [p.objects ?? 0, status?.counts?.objects ?? 0],
    "repo/backup": [p.done_bytes ?? 0, p.total_bytes ?? 0],
    repair: [p.copied ?? 0, (p.copied ?? 0) + (p.missing ?? 0)],
  };
  const share = shares[job.operation];
  return job.state === "running" && share ? <Meter value={share[0]} max={share[1]} label="Estimated progress" /> : null;
}

const took = ({ started, ended }: JobInfo) =>
  duration(((ended ? Date.parse(ended) : Date.now()) - Date.parse(started)) / 1000);

export function JobTable({ jobs, selected, empty }: { jobs: JobInfo[]; selected?: string; empty?: ComponentChildren }) {
  const summary = (job: JobInfo) =>
    figures(job)
      .slice(0, 3)
      .map(([label, value]) => `${label}: ${value}`)
      .join(" · ");
  return (
    <Table
      label="Jobs"
      rows={jobs}
      rowKey={(job) => job.id}
      selected={selected}
      empty={empty}
      columns={[
        {
          title: "Job",
          cell: (job) => <a href={href(["maintenance"], { job: job.id })}>{titles[job.operation] ?? job.operation}</a>,
        },
        { title: "State", cell: (job) => <JobState job={job} /> },
        {
          title: "Progress",
          cell: (job) => (
            <div class="stack two-lines">
              <span>{summary(job)}</span>
              <Progress job={job} />
            </div>
          ),
        },
        { title: "Started", cell: (job) => <Time value={job.started} /> },
        { title: "Duration", numeric: true, optional: true, cell: took },
      ]}
    />
  );
}

function Cancel({ id }: { id: string }) {
  return (
    <FormDialog
      title="Cancel job"
      submit="Stop the job"
      done="The job was canceled"
      onSubmit={() => op("job/cancel", { id })}
      command={minikv(["job", "cancel", id])}
    >
      <p>What it has done so far stays done.</p>
    </FormDialog>
  );
}

export function JobDrawer({ id }: { id: string }) {
  const query = useQuery(async (signal) => (await op("job/list", { id }, signal)).jobs[0], [id], { poll: 1000 });
  return (
    <Drawer
      title={titles[query.data?.operation ?? ""] ?? "Job"}
      subtitle={id}
      onClose={() => setParams({ job: undefined })}
    >
      <Loaded query={query}>
        {(job) =>
          job ? (
            <>
              {job.error && <Notice tone="bad">{job.error}</Notice>}
              <Progress job={job} />
              <Facts
                rows={[
                  ["State", <JobState key="state" job={job} />],
                  ["Node", job.node],
                  ["Started", <Time key="started" value={job.started} />],
                  ["Duration", took(job)],
                  ...figures(job),
                ]}
              />
              {job.finding_count > 0 && (
                <h3>
                  {plural(job.finding_count, "finding")}
                  {(job.findings?.length ?? 0) < job.finding_count &&
                    `, of which ${count(job.findings?.length ?? 0)} are shown`}
                </h3>
              )}
              {job.findings && (
                <CodeBlock text={job.findings.map((f) => visible(findingText(f))).join("\n")} label="Copy findings" />
              )}
              {job.state === "running" && (
                <div>
                  <Button needs="root" onClick={() => openDialog(<Cancel id={id} />)}>
                    Cancel job
                  </Button>
                </div>
              )}
              <ShowCommand command={minikv(["job", "show", id])} />
            </>
          ) : (
            <Notice>No node knows this job any more.</Notice>
          )
        }
      </Loaded>
    </Drawer>
  );
}
