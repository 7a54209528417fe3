import { Archive, Boxes, Database, HardDrive, KeyRound, Plug, Server, Upload } from "lucide";
import { op } from "../../lib/admin";
import { listBuckets } from "../../lib/buckets";
import { aws, minikv } from "../../lib/command";
import { bytes, count, duration, plural } from "../../lib/format";
import { healthOf, useStatus } from "../../lib/health";
import { isDenied } from "../../lib/http";
import type { HistoryAnswer, StatusAnswer } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { session } from "../../lib/session";
import { Button, LinkButton } from "../../ui/Button";
import { CommandBlock } from "../../ui/Command";
import { Icon } from "../../ui/Icon";
import { Card, Page } from "../../ui/Page";
import { Loaded } from "../../ui/States";
import { Badge, Copyable, Facts, Meter, Stat } from "../../ui/Values";
import { BackupProgress, isRestoring, LastGood } from "../cluster/BackupProgress";
import { Charts, MissingNodes, useHistory } from "../cluster/Charts";
import { Health } from "../cluster/Health";
import { JobTable } from "../cluster/Jobs";
import { MoveProgress } from "../cluster/MoveProgress";
import { FolderCopies } from "./FolderCopies";
import { Largest } from "./Largest";
import "./overview.css";

const createBucket = async () => (await import("../buckets/CreateBucket")).createBucket();

/** Extrapolates the growth of the last day. It needs an hour of history. */
function secondsUntilFull({ times, total, incomplete }: HistoryAnswer): number | undefined {
  const points = times.flatMap((time, i) => {
    const [used, free] = [total.used_bytes[i], total.free_bytes[i]];
    return typeof used === "number" && typeof free === "number" && !incomplete[i] ? { time, used, free } : [];
  });
  const [first, last] = [points[0], points.at(-1)];
  if (!first || !last || last.time - first.time < 3600 || last.used <= first.used) return undefined;
  return (last.free * (last.time - first.time)) / (last.used - first.used);
}

function Totals({ status }: { status: StatusAnswer }) {
  const { counts, volumes, nodes, leader, replication, pools, backup, redundancy } = status;
  const day = useQuery((signal) => op("metrics/history", { seconds: 86400, points: 288 }, signal), []);
  const left = day.data && secondsUntilFull(day.data);
  const up = volumes.filter((v) => v.up);
  const [stored, free] = [counts?.bytes ?? 0, up.reduce((sum, v) => sum + v.free, 0)];
  const space = useQuery((signal) => op("pool/list", {}, signal), [], { poll: 10_000 });
  const usable = counts ? space.data?.pools.find((pool) => pool.default)?.usable_bytes : undefined;
  const code = pools?.find((pool) => pool.default)?.code;
  const protection = code ? `with erasure code ${code}` : `${plural(replication, "copy", "copies")} of each object`;
  const unknown = "Unknown without a leader";
  return (
    <div class="stats">
      <Stat label="Stored" icon={Database} value={counts ? bytes(counts.bytes) : "–"}>
        {counts ? `in ${plural(counts.buckets, "bucket")}, ${protection}` : unknown}
      </Stat>
      <Stat label="Objects" icon={Boxes} value={counts ? count(counts.objects) : "–"}>
        {counts ? plural(counts.uploads, "incomplete upload") : unknown}
      </Stat>
      <Stat label="Usable space left" icon={HardDrive} value={usable === undefined ? "–" : bytes(usable)}>
        <Meter value={stored} max={usable === undefined ? 0 : stored + usable} label="Usable space in use" warn />
        {bytes(free)} of raw space free{up.length < volumes.length && " on reachable disks"}
        {left !== undefined && left < 365 * 86400 && `; full in about ${duration(left)}`}
      </Stat>
      <Stat label="Nodes up" icon={Server} value={`${nodes.filter((n) => n.up).length} of ${nodes.length}`}>
        {nodes.length === 1 ? "One process" : leader ? `${leader} is the leader` : "No leader"}
        {redundancy && <div>The store {redundancy.survives.text}</div>}
      </Stat>
      {backup?.repository && (
        <Stat label="Last good backup" icon={Archive} value={<LastGood repo={backup} />}>
          <a href={href(["backups"])}>All backups</a>
        </Stat>
      )}
    </div>
  );
}

function FirstSteps({ bucket }: { bucket?: string }) {
  const steps = [
    {
      icon: Database,
      title: "Create a bucket",
      text: "A bucket holds objects.",
      action: (
        <Button kind={bucket ? "plain" : "primary"} onClick={createBucket}>
          Create bucket
        </Button>
      ),
    },
    {
      icon: Upload,
      title: "Upload files",
      text: "Drop files or folders into a bucket.",
      action: <LinkButton href={href(bucket ? ["buckets", bucket] : ["buckets"])}>Open buckets</LinkButton>,
    },
    {
      icon: KeyRound,
      title: "Create an access key",
      text: "Give each application a user of its own.",
      action: <LinkButton href={href(["users"])}>Open users</LinkButton>,
    },
  ];
  return (
    <Card title="Get started">
      <ol class="steps">
        {steps.map(({ icon, title, text, action }) => (
          <li key={title}>
            <span class="empty-icon">
              <Icon icon={icon} size={20} />
            </span>
            <div class="stack tight">
              <div>
                <h3>{title}</h3>
                <p class="hint">{text}</p>
              </div>
              <div>{action}</div>
            </div>
          </li>
        ))}
      </ol>
    </Card>
  );
}

export function Overview() {
  const status = useStatus();
  const history = useHistory(3600);
  const buckets = useQuery(listBuckets, []);
  const jobs = useQuery((signal) => op("job/list", {}, signal), [], { poll: 5000 });
  const running = jobs.data?.jobs.filter((job) => job.state === "running") ?? [];
  const moves = status.data?.rebalance;
  const copying = status.data?.backup?.running;
  const health = healthOf(status);
  const { s3_url, region } = session();
  return (
    <Page
      title="Overview"
      command={minikv(["status"])}
      badges={status.data && <Badge tone={health.tone}>{health.word}</Badge>}
    >
      <Loaded query={status} rows={3}>
        {(s) => (
          <>
            <Health status={s} />
            <Totals status={s} />
            {s.counts?.objects === 0 && !s.folder_copies && <FirstSteps bucket={buckets.data?.[0]?.Name} />}
          </>
        )}
      </Loaded>
      {moves && moves.moving + moves.planned > 0 && (
        <Card title="Moving data" actions={<LinkButton href={href(["rebalance"])}>Details</LinkButton>}>
          <MoveProgress moves={moves} />
        </Card>
      )}
      {status.data?.folder_copies && (
        <Card title="Copy from MinIO's folder">
          <FolderCopies copies={status.data.folder_copies} />
        </Card>
      )}
      {copying && (
        <Card title="Backup" actions={<LinkButton href={href(["backups"])}>Details</LinkButton>}>
          <BackupProgress progress={copying} restoring={isRestoring(status.data)} />
        </Card>
      )}
      {running.length > 0 && (
        <Card title="Running jobs" flush>
          <JobTable jobs={running} />
        </Card>
      )}
      {!isDenied(history.error) && (
        <Loaded query={history} rows={4}>
          {(h) => (
            <>
              <MissingNodes missing={h.missing} />
              <Charts history={h} series={h.total} names={["Requests", "Throughput", "Latency", "Errors"]} />
            </>
          )}
        </Loaded>
      )}
      <div class="columns">
        <Card
          title="Largest buckets"
          description="With versions, history and incomplete uploads."
          actions={
            <LinkButton kind="quiet" href={href(["buckets"])}>
              All buckets
            </LinkButton>
          }
        >
          <Largest />
        </Card>
        <Card
          title="Connect a client"
          actions={
            <LinkButton kind="quiet" icon={Plug} href={href(["keys"])}>
              Access keys
            </LinkButton>
          }
        >
          <Facts
            rows={[
              ["S3 endpoint", <Copyable key="s3" value={s3_url} label="the endpoint" />],
              ["Region", <code key="region">{region || "us-east-1"}</code>],
            ]}
          />
          <CommandBlock command={aws(["s3", "ls"])} />
        </Card>
      </div>
    </Page>
  );
}
