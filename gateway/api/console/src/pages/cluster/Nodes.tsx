import { ArrowDownToLine, Crown, Plus, RotateCcw, Trash2, Weight as WeightIcon } from "lucide";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { count, delay, duration, plural } from "../../lib/format";
import { isCluster, useStatus } from "../../lib/health";
import type { NodeVolume, StatusAnswer, StatusCoordinator, StatusNode } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Button, LinkButton } from "../../ui/Button";
import { CodeBlock } from "../../ui/Command";
import { openDialog } from "../../ui/Dialog";
import { Menu } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { ErrorNotice, Loaded } from "../../ui/States";
import { Table } from "../../ui/Table";
import { runAction } from "../../ui/Toast";
import { Badge, Status, Time } from "../../ui/Values";
import { Health } from "./Health";
import { Links } from "./Links";
import { AddCoordinator, AddNode, Drain, Remove, RemoveCoordinator, Weight } from "./NodeActions";
import "./cluster.css";

const needs = "root";

function NodeMenu({ of, volumes }: { of: StatusNode; volumes: NodeVolume[] }) {
  const { node } = of;
  const [first] = volumes;
  const inService = volumes.some((v) => v.state === "in");
  return (
    <Menu
      label={`Actions for ${node}`}
      items={[
        inService && { label: "Drain", icon: ArrowDownToLine, needs, run: () => openDialog(<Drain node={node} />) },
        first &&
          !inService && {
            label: "Return to service",
            icon: RotateCcw,
            needs,
            run: () => runAction(() => op("node/add", { node }), `${node} is in service`),
            command: minikv(["node", "add", node]),
          },
        first && {
          label: "Set weight",
          icon: WeightIcon,
          needs,
          run: () => openDialog(<Weight node={node} current={first.weight_set} />),
        },
        {
          label: "Remove",
          icon: Trash2,
          danger: true,
          needs,
          run: () => openDialog(<Remove of={of} volumes={volumes} />),
        },
      ]}
    />
  );
}

function Clock({ node: { up, clock_ahead_seconds: ahead = 0 } }: { node: StatusNode }) {
  if (!up) return null;
  if (Math.abs(ahead) < 1) return <>In sync</>;
  return <Status tone="warn">{`${duration(Math.abs(ahead))} ${ahead > 0 ? "ahead" : "behind"}`}</Status>;
}

function NodeState({ up, volumes }: { up: boolean; volumes: NodeVolume[] }) {
  if (!up) return <Status tone="bad">Down</Status>;
  if (volumes.length === 0 || volumes.some((v) => v.state === "in")) return <Status tone="good">Up</Status>;
  if (!volumes.some((v) => v.state === "draining")) return <Status tone="info">Out of service</Status>;
  return <Status tone="info">{volumes.some((v) => v.shards > 0) ? "Draining" : "Drained"}</Status>;
}

function NodeTable({ status, placed }: { status: StatusAnswer; placed: NodeVolume[] }) {
  const nodes = status.nodes.toSorted((a, b) => (a.zone ?? "").localeCompare(b.zone ?? ""));
  const certificate = (n: StatusNode) => n.certificates?.toSorted((a, b) => a.not_after.localeCompare(b.not_after))[0];
  return (
    <Table
      label="Nodes"
      rows={nodes}
      rowKey={(n) => n.node}
      columns={[
        {
          title: "Node",
          sort: (n) => n.node,
          cell: (n) => (
            <div class="two-lines">
              <strong>{n.node}</strong>
              <code class="muted">{n.address}</code>
            </div>
          ),
        },
        { title: "State", cell: (n) => <NodeState up={n.up} volumes={placed.filter((v) => v.node === n.node)} /> },
        { title: "Zone", sort: (n) => n.zone ?? "", cell: (n) => n.zone },
        {
          title: "Roles",
          cell: (n) => (
            <div class="row wrap roles">
              {n.roles?.map((role) => (
                <Badge key={role}>{role}</Badge>
              ))}
            </div>
          ),
        },
        {
          title: "Shards",
          numeric: true,
          cell: (n) => count(status.volumes.reduce((sum, v) => sum + (v.node === n.node ? v.shards : 0), 0)),
        },
        { title: "Version", optional: true, cell: (n) => n.version },
        { title: "Clock", optional: true, cell: (n) => <Clock node={n} /> },
        ...(nodes.some(certificate)
          ? [
              {
                title: "Certificate expires",
                optional: true,
                cell: (n: StatusNode) => {
                  const c = certificate(n);
                  return (
                    c &&
                    (c.soon ? (
                      <Status tone="warn">
                        <Time value={c.not_after} />
                      </Status>
                    ) : (
                      <Time value={c.not_after} />
                    ))
                  );
                },
              },
            ]
          : []),
        {
          title: "Uptime",
          numeric: true,
          cell: (n) => (n.up && n.uptime_seconds ? duration(n.uptime_seconds) : undefined),
        },
        {
          title: "",
          cell: (n) => isCluster(status) && <NodeMenu of={n} volumes={placed.filter((v) => v.node === n.node)} />,
        },
      ]}
    />
  );
}

function RaftTable({ status }: { status: StatusAnswer }) {
  const commit = Math.max(...status.coordinators.map((c) => c.commit_index));
  const lag = ({ lag_seconds: seconds = 0, applied_index, behind }: StatusCoordinator) => {
    const text = `${seconds.toFixed(1)} s, ${plural(Math.max(0, commit - applied_index), "entry", "entries")}`;
    return behind ? <Status tone="warn">{text}</Status> : text;
  };
  const role = (c: StatusCoordinator) => {
    if (!c.up) return <Status tone="bad">Down</Status>;
    if (c.state === "leader")
      return (
        <Badge tone="good" icon={Crown}>
          Leader
        </Badge>
      );
    return (
      <Badge tone={c.state === "candidate" ? "warn" : undefined}>
        {c.voter ? (c.state === "candidate" ? "Candidate" : "Follower") : "Not voting"}
      </Badge>
    );
  };
  const menu = ({ node, address, state }: StatusCoordinator) => {
    const member = node || address || "";
    return (
      <Menu
        label={`Actions for coordinator ${member}`}
        items={[
          state !== "leader" && {
            label: "Make leader",
            icon: Crown,
            needs,
            run: () => runAction(() => op("raft/transfer", { member }), `Leadership moved to ${member}`),
            command: minikv(["raft", "transfer", member]),
          },
          {
            label: "Remove from Raft",
            icon: Trash2,
            danger: true,
            needs,
            run: () => openDialog(<RemoveCoordinator member={member} />),
          },
        ]}
      />
    );
  };
  return (
    <Table
      label="Coordinators"
      rows={status.coordinators}
      rowKey={(c) => `${c.node} ${c.address}`}
      columns={[
        { title: "Coordinator", cell: (c) => <strong>{c.node || c.address}</strong> },
        { title: "Role", cell: role },
        { title: "Term", numeric: true, cell: (c) => c.up && count(c.term) },
        { title: "Applied index", numeric: true, optional: true, cell: (c) => c.up && count(c.applied_index) },
        {
          title: "Lag",
          numeric: true,
          cell: (c) => c.up && lag(c),
        },
        { title: "Log sync", numeric: true, cell: (c) => (c.up && c.sync_seconds ? delay(c.sync_seconds) : undefined) },
        { title: "", cell: menu },
      ]}
    />
  );
}

/** What the pages of a cluster show when the store is a single process. */
export function HowToGrow() {
  return (
    <Card
      title="This store is a single process"
      description="Several disks protect its data against the loss of a disk, but not of the machine."
    >
      <p>
        A cluster of three nodes keeps three copies, and stays available when one node fails. To grow, start one with
        the same root credentials and a common MINIKV_CLUSTER_SECRET, and copy the buckets and users into it:
      </p>
      <CodeBlock
        text={
          "minikv serve --node n1 --cluster n1=host1:5001,n2=host2:5001,n3=host3:5001  # likewise n2 and n3\nminikv import --from http://THIS-HOST:9000 --endpoint http://host1:9000 --versions --users"
        }
      />
    </Card>
  );
}

export function Nodes() {
  const status = useStatus();
  const inCluster = !!status.data && isCluster(status.data);
  const several = inCluster || (status.data?.volumes.length ?? 0) > 1;
  const list = useQuery(async (signal) => (several ? (await op("node/list", {}, signal)).volumes : []), [several], {
    poll: 5000,
  });
  const add = inCluster && (
    <Button
      kind="primary"
      icon={Plus}
      needs={needs}
      onClick={() => status.data && openDialog(<AddNode status={status.data} />)}
    >
      Add node
    </Button>
  );
  return (
    <Page
      title="Nodes"
      description="The store's processes, and the Raft group that holds the metadata."
      command={minikv(["status"])}
      actions={add}
    >
      <Loaded query={status}>
        {(s) => (
          <>
            <Health status={s} />
            {s.leader && (
              <ErrorNotice error={list.error} retry={list.reload} note="It is unknown which nodes are draining." />
            )}
            <Card title="Nodes" actions={<LinkButton href={href(["disks"])}>Manage disks</LinkButton>} flush>
              <NodeTable status={s} placed={list.data ?? []} />
            </Card>
            {inCluster ? (
              <Card
                title="Raft"
                description="The store works while a majority of the coordinators is up."
                flush
                actions={
                  <Button icon={Plus} needs={needs} onClick={() => openDialog(<AddCoordinator />)}>
                    Add coordinator
                  </Button>
                }
              >
                <RaftTable status={s} />
              </Card>
            ) : (
              <HowToGrow />
            )}
            {s.links && <Links links={s.links} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
