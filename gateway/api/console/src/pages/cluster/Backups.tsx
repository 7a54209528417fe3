// The backups of the whole store in its repository.
import { Archive, CalendarClock, Database, ShieldCheck } from "lucide";
import { useEffect, useRef, useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, count, duration, exactTime, plural, visible } from "../../lib/format";
import { useStatus } from "../../lib/health";
import type { Problem, RepoBackupInfo, RepoStatusAnswer } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { param, setParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { CodeBlock, CommandBlock } from "../../ui/Command";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox } from "../../ui/Field";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Copyable, Size, Stat, Status, Time } from "../../ui/Values";
import { BackupProgress, isRestoring, LastGood } from "./BackupProgress";
import { sentence } from "./Health";
import { JobDrawer } from "./Jobs";
import "./cluster.css";

function Setup() {
  return (
    <Card title="Set up backups" description="No repository is configured, so this store makes no backups.">
      <p>
        1. Write a passphrase to a file that only the server's user can read.{" "}
        <strong>Keep a copy elsewhere: nothing can be restored without it.</strong>
      </p>
      <p>2. Add these settings to the configuration file, and restart the server.</p>
      <CodeBlock
        text={"backup:\n  to: /mnt/backup/minikv\n  password-file: /etc/minikv/backup-passphrase"}
        label="Copy settings"
      />
      <p class="hint">
        In a cluster, all coordinators need the settings, and must share the directory. For another S3 server, use{" "}
        <code>https://HOST/BUCKET/PREFIX</code>, with <code>backup.access-key</code> and <code>backup.secret-key</code>.
      </p>
      <p>3. Return to this page to create the repository. The store then makes a backup every day.</p>
    </Card>
  );
}

function CreateRepository({ location, onCreated }: { location: string; onCreated: (problems: string[]) => void }) {
  return (
    <FormDialog
      title="Create repository"
      submit="Create"
      done="Created the repository"
      onSubmit={async () => onCreated((await op("repo/init")).problems ?? [])}
      command={minikv(["repo", "init"])}
    >
      <p>
        This creates an empty repository at <code>{visible(location)}</code>. If there should be one already, check that
        its disk is mounted instead.
      </p>
      <Notice tone="warn">Keep a copy of the passphrase outside this store. Nothing can be restored without it.</Notice>
    </FormDialog>
  );
}

function BackUp() {
  const [check, setCheck] = useState(false);
  const start = async () =>
    setParams({ job: (await op("job/start", { operation: "repo/backup", request: { check } })).id });
  return (
    <FormDialog
      title="Back up now"
      submit="Start"
      onSubmit={start}
      command={minikv(["job", "start", "backup"], { check })}
    >
      <p>The store keeps serving while it copies what is new. It then deletes the backups that have expired.</p>
      <Checkbox
        label="Read back all data that the backup reuses"
        hint="Otherwise, each backup checks 1% of it."
        value={check}
        onChange={setCheck}
      />
    </FormDialog>
  );
}

function ProblemNotice({ problem: { code, message } }: { problem: Problem }) {
  return (
    <Notice tone="warn">
      <p>{sentence(visible(message))}</p>
      {code === "backup-not-adopted" && <CommandBlock command={minikv(["repo", "adopt"])} />}
    </Notice>
  );
}

function Totals({ repo, restoring }: { repo: RepoStatusAnswer; restoring: boolean }) {
  const { last_good: good, every_seconds: every, next } = repo;
  const otherwise = repo.running && !restoring ? "Running" : every ? "On hold" : "On request";
  const unread = "The repository has not been read";
  return (
    <div class="stats">
      <Stat label="Last good backup" icon={ShieldCheck} value={<LastGood repo={repo} />}>
        {good ? `${plural(good.objects, "object")}, ${bytes(good.bytes)}` : repo.read ? "No complete backup" : unread}
      </Stat>
      <Stat label="Next backup" icon={CalendarClock} value={next ? <Time value={next} /> : otherwise}>
        {every ? `Every ${duration(every)}` : "There is no schedule"}
      </Stat>
      <Stat label="Repository size" icon={Database} value={repo.read ? bytes(repo.bytes) : "–"}>
        {repo.read ? plural(repo.backups, "backup") : unread}
      </Stat>
    </div>
  );
}

function BackupState({ backup: { damaged, lacks } }: { backup: RepoBackupInfo }) {
  if (!damaged && !lacks) return <Status tone="good">Complete</Status>;
  return (
    <div class="stack two-lines">
      <Status tone={damaged ? "bad" : "warn"}>{damaged ? "Damaged" : "Incomplete"}</Status>
      {lacks?.map((what) => (
        <span class="muted small" key={what}>
          Lacks {visible(what)}
        </span>
      ))}
    </div>
  );
}

const lockText = ({ locked_until: until }: RepoBackupInfo): string =>
  until && Date.parse(until) > Date.now() ? exactTime(until) : "Not locked";

function BackupTable({ repo }: { repo: RepoStatusAnswer }) {
  // A listing reads the repository, so it is repeated only when the status shows a change.
  const list = useQuery((signal) => op("repo/list", {}, signal), [], { manual: true });
  const state = JSON.stringify([repo.backups, repo.last, repo.problems?.map(({ code }) => code)]);
  const listed = useRef(state);
  useEffect(() => {
    if (listed.current !== state) list.reload();
    listed.current = state;
  }, [state]);
  return (
    <Loaded query={list} rows={3}>
      {({ backups, damage }) => (
        <>
          {damage && <Notice tone="warn">{sentence(damage)}</Notice>}
          <Table
            label="Backups"
            rows={backups.toReversed()}
            rowKey={(b) => b.id}
            empty={<Empty icon={Archive} title="No backups yet" />}
            columns={[
              { title: "Time", cell: (b) => <span class="nowrap">{exactTime(b.time)}</span> },
              { title: "ID", cell: (b) => <code class="nowrap">{b.id}</code> },
              { title: "State", cell: (b) => <BackupState backup={b} /> },
              { title: "Objects", numeric: true, cell: (b) => count(b.objects) },
              { title: "Size", numeric: true, cell: (b) => <Size value={b.bytes} /> },
              { title: "Locked until", cell: lockText },
            ]}
          />
        </>
      )}
    </Loaded>
  );
}

const commands = [
  ["minikv restore --repo", "restores a backup into the empty directories of a single server."],
  ["minikv repo load", "restores it into a new cluster."],
  ["minikv repo serve", "opens it for copying single buckets or objects."],
  ["minikv repo adopt", "lets a restored store continue these backups."],
  ["minikv repo verify", "checks the repository, without a server."],
];

export function Backups() {
  const query = useQuery((signal) => op("repo/status", {}, signal), [], { poll: 1000 });
  const restoring = isRestoring(useStatus().data);
  const [initProblems, setInitProblems] = useState<string[]>([]);
  const location = query.data?.repository;
  // A missing repository has no status code of its own.
  const missing = query.data?.problems?.some(({ message }) => message.includes("minikv repo init"));
  const busy = restoring ? "A restore is not finished." : query.data?.running && "A backup is running.";
  const action = location && (
    <Button
      kind="primary"
      icon={Archive}
      needs="root"
      unavailable={busy}
      onClick={() =>
        openDialog(missing ? <CreateRepository location={location} onCreated={setInitProblems} /> : <BackUp />)
      }
    >
      {missing ? "Create repository" : "Back up now"}
    </Button>
  );
  return (
    <Page
      title="Backups"
      description="Encrypted, incremental copies of the whole store."
      command={minikv(["repo", "list"])}
      actions={action}
    >
      {restoring && (
        <Notice tone="bad" title="The store refuses clients until a restore is finished">
          <p>
            If <code>minikv repo load</code> or <code>minikv restore --repo</code> was interrupted, repeat it. Then
            follow the steps that it prints.
          </p>
        </Notice>
      )}
      {initProblems.map((problem) => (
        <Notice tone="warn" key={problem}>
          {sentence(problem)}
        </Notice>
      ))}
      <Loaded query={query}>
        {(repo) =>
          repo.repository ? (
            <>
              {repo.problems?.map((problem) => (
                <ProblemNotice key={problem.code} problem={problem} />
              ))}
              <Totals repo={repo} restoring={restoring} />
              {repo.running && (
                <Card>
                  <BackupProgress progress={repo.running} restoring={restoring} />
                </Card>
              )}
              {repo.read && !missing && (
                <Card
                  title="Retained backups"
                  description={<Copyable value={repo.repository} label="the location" />}
                  flush
                >
                  <BackupTable repo={repo} />
                </Card>
              )}
              <Card title="Restore" description="Use the command line. Each command explains its options with --help.">
                <div class="stack tight">
                  {commands.map(([command, purpose]) => (
                    <p key={command}>
                      <code>{command}</code> <span class="muted">{purpose}</span>
                    </p>
                  ))}
                </div>
              </Card>
            </>
          ) : (
            <Setup />
          )
        }
      </Loaded>
      {param("job") && <JobDrawer id={param("job")} />}
    </Page>
  );
}
