import { Archive, FileCheck2, type IconNode, ListChecks, Recycle, ShieldCheck, Wrench } from "lucide";
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { parseBucket } from "../../lib/address";
import { op } from "../../lib/admin";
import { type Flags, minikv } from "../../lib/command";
import { bytes, exactTime, parseBytes, plural } from "../../lib/format";
import { useStatus } from "../../lib/health";
import { post } from "../../lib/http";
import type { StatusAnswer } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { param, setParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { Icon } from "../../ui/Icon";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { Facts, Time } from "../../ui/Values";
import { MissingNodes } from "./Charts";
import { sentence } from "./Health";
import { JobDrawer, JobTable } from "./Jobs";
import "./cluster.css";

interface JobProps {
  title: string;
  operation: string;
  request?: () => object;
  flags?: () => Flags;
  children: ComponentChildren;
}

function StartJob({ title, operation, request, flags, children }: JobProps) {
  const start = async () => setParams({ job: (await op("job/start", { operation, request: request?.() })).id });
  return (
    <FormDialog
      title={title}
      submit="Start"
      onSubmit={start}
      command={() => minikv(["job", "start", operation.replace("/", "-")], flags?.())}
    >
      {children}
    </FormDialog>
  );
}

function useRate(): [field: VNode, rate: () => number | undefined] {
  const [text, setText] = useState("");
  const field = (
    <Field label="Read at most, per second" hint="Leave it empty for no limit.">
      <Input value={text} onChange={setText} placeholder="For example, 50 MiB" />
    </Field>
  );
  return [field, () => (text.trim() ? parseBytes(text) : undefined)];
}

function Verify() {
  const [deep, setDeep] = useState(false);
  const [repair, setRepair] = useState(true);
  const [rateField, limit] = useRate();
  const rate = () => (deep ? limit() : undefined);
  return (
    <StartJob
      title="Verify the data"
      operation="verify"
      request={() => ({ deep, repair, bytes_per_second: rate() })}
      flags={() => ({ deep, repair, limit: rate() })}
    >
      <Checkbox label="Repair what is missing or damaged" value={repair} onChange={setRepair} />
      <Checkbox
        label="Read every replica"
        hint="Finds damaged bytes too, but reads all disks completely."
        value={deep}
        onChange={setDeep}
      />
      {deep && rateField}
    </StartJob>
  );
}

function CheckContents() {
  const [bucket, setBucket] = useState("");
  const [rateField, rate] = useRate();
  return (
    <StartJob
      title="Check object contents"
      operation="verify/contents"
      request={() => ({ bucket: parseBucket(bucket), bytes_per_second: rate() })}
      flags={() => ({ bucket: parseBucket(bucket) || undefined, limit: rate() })}
    >
      <Field label="Bucket">
        <Input value={bucket} onChange={setBucket} placeholder="All buckets" />
      </Field>
      {rateField}
    </StartJob>
  );
}

function Backup() {
  const name = `minikv-backup-${new Date().toISOString().slice(0, 10)}`;
  const download = async () => {
    const link = document.createElement("a");
    link.href = (await post<{ url: string }>("ticket", { backup: { name } })).url;
    link.download = name;
    link.click();
  };
  return (
    <FormDialog title="Back up the metadata" submit="Download" onSubmit={download} command={minikv(["backup", name])}>
      <p>The file has the buckets, object records, users and the cluster's layout. Your browser shows the progress.</p>
      <Notice tone="warn">
        Data on volumes is not part of it. It contains object names and the contents of small objects, so protect it
        like the store itself.
      </Notice>
    </FormDialog>
  );
}

const tasks: { title: string; text: string; icon: IconNode; button: string; dialog: VNode }[] = [
  {
    title: "Verify",
    text: "Check that every object has all its replicas.",
    icon: ShieldCheck,
    button: "Start verification",
    dialog: <Verify />,
  },
  {
    title: "Check contents",
    text: "Read objects and compare their checksums.",
    icon: FileCheck2,
    button: "Start check",
    dialog: <CheckContents />,
  },
  {
    title: "Repair",
    text: "Restore the replicas that are known to be missing.",
    icon: Wrench,
    button: "Start repair",
    dialog: (
      <StartJob title="Repair replicas" operation="repair">
        <p>The store repairs in the background anyway. This does it at once.</p>
      </StartJob>
    ),
  },
  {
    title: "Compact",
    text: "Free the disk space of deleted data.",
    icon: Recycle,
    button: "Start compaction",
    dialog: (
      <StartJob title="Compact the volumes" operation="compact">
        <p>Each volume rewrites the files of which at least a fifth is deleted data.</p>
      </StartJob>
    ),
  },
  {
    title: "Save metadata",
    text: "Download a backup of the metadata only.",
    icon: Archive,
    button: "Download backup",
    dialog: <Backup />,
  },
];

function Resume() {
  const [keep, setKeep] = useState(false);
  return (
    <FormDialog
      title="Resume after the restore"
      submit="Resume"
      danger
      confirm="resume"
      done="Resumed"
      onSubmit={() => op("resume", { keep_unreferenced: keep })}
      command={minikv(["resume"], { "keep-unreferenced": keep, yes: !keep })}
    >
      <p>
        Objects that are due expire, and the data of everything written after the backup is deleted for good. First
        check that you restored the right backup.
      </p>
      <Checkbox label="Keep the data that was written after the backup" value={keep} onChange={setKeep} />
    </FormDialog>
  );
}

function AcceptClock({ leader }: { leader: string }) {
  return (
    <FormDialog
      title="Accept the leader's clock"
      submit="Accept"
      danger
      confirm="accept"
      done="The trusted time follows the clock"
      onSubmit={() => op("clock/accept", { yes: true })}
      command={minikv(["clock", "accept"], { yes: true })}
    >
      <p>
        The trusted time becomes {exactTime(leader)}. Moving it forward ends retention periods and expires objects, so
        check that this time is right.
      </p>
    </FormDialog>
  );
}

function Background({ status: { lifecycle: l, counts, level, disk_use } }: { status: StatusAnswer }) {
  const expired =
    l &&
    `${plural(l.run.objects + l.run.versions, "object")} and ${plural(l.run.uploads, "upload")}, ${bytes(l.run.bytes)}`;
  return (
    <Facts
      rows={[
        [
          "Last lifecycle scan",
          l?.started_ms ? (
            l.bucket ? (
              `Running, at the bucket ${l.bucket}`
            ) : (
              <Time value={l.ended_ms ?? l.started_ms} />
            )
          ) : (
            "None yet"
          ),
        ],
        !!l?.started_ms && ["Expired in that scan", expired],
        ["Deleted data not yet freed", disk_use ? bytes(disk_use.reclaimable) : "Unknown"],
        ["Small objects waiting for volumes", counts ? (counts.staged_objects ?? 0) : "Unknown"],
        ["Replicas to repair", counts?.under_replicated ?? "Unknown"],
        ["Incomplete uploads", counts ? `${counts.uploads}, with ${bytes(counts.upload_bytes)}` : "Unknown"],
        ["Format level", level ?? "Unknown"],
      ]}
    />
  );
}

export function Maintenance() {
  const status = useStatus();
  const jobs = useQuery((signal) => op("job/list", {}, signal), [], { poll: 2000 });
  const clock = useQuery((signal) => op("clock/show", {}, signal), []).data;
  const paused = status.data?.expiry_paused || status.data?.collection_paused;
  return (
    <Page
      title="Maintenance"
      description="Jobs run on the server, and continue when you close this page."
      command={minikv(["job", "ls"])}
    >
      {paused && (
        <Notice
          tone="warn"
          title="Deletion is paused after a restore"
          action={
            <Button needs="root" onClick={() => openDialog(<Resume />)}>
              Resume
            </Button>
          }
        />
      )}
      {clock?.warning && (
        <Notice
          tone="warn"
          action={
            <Button needs="root" onClick={() => openDialog(<AcceptClock leader={clock.leader} />)}>
              Accept the clock
            </Button>
          }
        >
          {sentence(clock.warning)}
        </Notice>
      )}
      <div class="tasks">
        {tasks.map(({ title, text, icon, button, dialog }) => (
          <section class="card task" key={title}>
            <h2 class="row">
              <Icon icon={icon} />
              {title}
            </h2>
            <p class="hint">{text}</p>
            <Button needs="root" onClick={() => openDialog(dialog)}>
              {button}
            </Button>
          </section>
        ))}
      </div>
      <MissingNodes missing={jobs.data?.missing ?? []} />
      <Card title="Jobs" flush>
        <Loaded query={jobs} rows={3}>
          {({ jobs: all }) => (
            <JobTable
              jobs={all}
              selected={param("job")}
              empty={
                <Empty icon={ListChecks} title="No jobs yet">
                  The jobs that you start appear here, with their progress and findings.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Card>
      <Card title="Background work">
        <Loaded query={status} rows={3}>
          {(s) => <Background status={s} />}
        </Loaded>
      </Card>
      {param("job") && <JobDrawer id={param("job")} />}
    </Page>
  );
}
