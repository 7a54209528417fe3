import { Activity } from "lucide";
import { minikv } from "../../lib/command";
import { bytes, count, duration, visible } from "../../lib/format";
import type { TopEvent, TopRow } from "../../lib/ops.gen";
import { user } from "../../lib/session";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Stat } from "../../ui/Values";
import { MissingNodes } from "../cluster/Charts";
import { callerName, resourceOf } from "./parts";
import { useStream } from "./stream";
import type { TabProps } from "./tab";

const rate = (n: number) => (n >= 10 ? count(Math.round(n)) : String(Number(n.toFixed(1))));
const latency = (row: TopRow, ms: number) => (row.requests > 0 ? duration(ms / 1000) : "–");

function Group({ title, rows, name = visible }: { title: string; rows: TopRow[]; name?: (name: string) => string }) {
  const heading = `By ${title.toLowerCase()}`;
  return (
    <Card title={heading} flush>
      <Table
        label={heading}
        rows={rows}
        rowKey={(r) => r.name}
        empty={<p class="card-body muted small">No requests in the last second.</p>}
        columns={[
          { title, cell: (r) => name(r.name) },
          { title: "Req/s", numeric: true, width: 64, cell: (r) => rate(r.rate) },
          { title: "Errors/s", numeric: true, width: 64, cell: (r) => rate(r.client_errors + r.server_errors) },
          { title: "Data/s", numeric: true, width: 88, cell: (r) => bytes(r.bytes_in + r.bytes_out) },
          { title: "p50", numeric: true, width: 76, cell: (r) => latency(r, r.p50_ms) },
          { title: "p99", numeric: true, width: 80, cell: (r) => latency(r, r.p99_ms) },
        ]}
      />
    </Card>
  );
}

function Tables({ top }: { top: TopEvent }) {
  const { total } = top;
  const caller = (arn?: string) => callerName(arn, user().account);
  return (
    <>
      <MissingNodes missing={top.missing} />
      <div class="stats">
        <Stat label="Requests per second" value={rate(total.rate)}>
          {count(top.running_count)} running
        </Stat>
        <Stat label="Errors per second" value={rate(total.client_errors + total.server_errors)}>
          {rate(total.client_errors)} client, {rate(total.server_errors)} server
        </Stat>
        <Stat label="Median latency" value={latency(total, total.p50_ms)}>
          p99 {latency(total, total.p99_ms)}
        </Stat>
        <Stat label="Data per second" value={bytes(total.bytes_in + total.bytes_out)}>
          {bytes(total.bytes_in)} in, {bytes(total.bytes_out)} out
        </Stat>
      </div>
      <div class="columns top-groups">
        <Group title="Operation" rows={top.operations} />
        <Group title="Bucket" rows={top.buckets} />
        <Group title="Caller" rows={top.callers} name={caller} />
        <Group title="Gateway" rows={top.nodes} />
      </div>
      <Card title="Oldest running requests" flush>
        <Table
          label="Oldest running requests"
          rows={top.running}
          rowKey={(r) => r.request_id}
          empty={<Empty icon={Activity} title="No request is running" command={minikv(["top"])} />}
          columns={[
            { title: "Operation", cell: (r) => <span class="nowrap">{r.operation || visible(r.method)}</span> },
            { title: "Resource", cell: (r) => visible(resourceOf(r)) || undefined },
            { title: "Caller", cell: (r) => caller(r.caller) || undefined },
            { title: "Client", optional: true, cell: (r) => r.client },
            { title: "Gateway", cell: (r) => r.node },
            { title: "Running for", numeric: true, cell: (r) => duration(r.duration_ms / 1000) },
          ]}
        />
      </Card>
    </>
  );
}

const latest = (_: TopEvent | undefined, event: TopEvent) => event;

export function Top({ filter, paused, frame }: TabProps) {
  const query = useStream("top", { ...filter, rows: 8 }, paused, latest, (event) => event);
  return frame({
    query,
    gateways: query.data?.nodes.map((n) => n.name),
    content: <Loaded query={query}>{(top) => <Tables top={top} />}</Loaded>,
  });
}
