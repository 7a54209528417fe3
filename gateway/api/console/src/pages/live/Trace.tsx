import { Activity } from "lucide";
import { useState } from "preact/hooks";
import { minikv } from "../../lib/command";
import { bytes, duration, exactTime, visible } from "../../lib/format";
import type { TracedRequest, TraceEvent } from "../../lib/ops.gen";
import { param, setParams } from "../../lib/router";
import { user } from "../../lib/session";
import { Checkbox, Input, Select } from "../../ui/Field";
import { Card, Drawer } from "../../ui/Page";
import { Empty, Loaded, NoMatch, Notice } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { Copyable, Facts, Status } from "../../ui/Values";
import { isReading } from "../cluster/records";
import { ClockTime, callerName, Gaps, resourceOf } from "./parts";
import { useLines } from "./stream";
import type { TabProps } from "./tab";

const shows: Record<string, { label: string; errors?: boolean; slower?: number }> = {
  "": { label: "All requests" },
  errors: { label: "Failed", errors: true },
  "100ms": { label: "Slower than 100 ms", slower: 100 },
  "1s": { label: "Slower than 1 s", slower: 1000 },
};

const reasonOf = (r: TracedRequest): string => r.denied?.text ?? [r.code, r.message].filter(Boolean).join(": ");

const callerText = (r: TracedRequest): string =>
  callerName(r.caller, user().account) || (r.access_key ? `Refused key ${visible(r.access_key)}` : "");

/** Whether a request has a status, an error or an ID. */
function hasResult(r: TracedRequest, typed: string): boolean {
  const text = typed.trim().toLowerCase().replace(/^\w+=/, "");
  return String(r.status) === text || `${r.request_id} ${reasonOf(r)}`.toLowerCase().includes(text);
}

function Result({ request: r }: { request: TracedRequest }) {
  if (r.aborted) return <Status tone="warn">{r.status || ""} Aborted</Status>;
  const tone = r.status >= 500 || r.status === 403 || r.denied ? "bad" : r.status >= 400 ? "warn" : "good";
  return <Status tone={tone}>{`${r.status} ${r.denied ? "Denied" : ""}`.trim()}</Status>;
}

function Details({ request: r, onClose }: { request: TracedRequest; onClose: () => void }) {
  const code = (value?: string) => <code class="anywhere">{visible(value ?? "")}</code>;
  return (
    <Drawer title={r.operation} subtitle={exactTime(r.time)} onClose={onClose}>
      {r.denied && (
        <Notice tone="warn" title="Access was denied">
          <p>Reason: {visible(r.denied.text)}.</p>
        </Notice>
      )}
      <Facts
        rows={[
          ["Result", <Result key="result" request={r} />],
          !!r.code && ["Error code", code(r.code)],
          !!r.message && ["Message", visible(r.message)],
          !!r.bucket && ["Bucket", code(r.bucket)],
          !!r.key && ["Key", code(r.key)],
          !!r.path && ["Path", code(r.path)],
          ["Caller", r.caller ? code(r.caller) : "Not authenticated"],
          !!r.access_key && ["Access key", code(r.access_key)],
          ["Client address", r.client],
          ["Gateway", r.node],
          ["API", `${r.api === "console" ? "Console" : r.api.toUpperCase()}, ${visible(r.method)}`],
          ["Duration", duration(r.duration_ms / 1000)],
          !!r.first_byte_ms && ["First byte after", duration(r.first_byte_ms / 1000)],
          ["Received", bytes(r.bytes_in)],
          ["Sent", bytes(r.bytes_out)],
          ["Request ID", <Copyable key="request" value={r.request_id} label="request ID" />],
          !!r.trace_id && ["Trace ID", <Copyable key="trace" value={r.trace_id} label="trace ID" />],
        ]}
      />
    </Drawer>
  );
}

/** What the console reads to fill its pages would bury everything else. Transfers, changes and failures stay. */
const isConsoleCall = (r: TracedRequest) =>
  r.api === "console" && r.status < 400 && (!r.bucket || (r.operation !== "GetObject" && isReading(r.operation)));

export function Trace({ filter, paused, frame }: TabProps) {
  const show = Object.hasOwn(shows, param("show")) ? param("show") : "";
  const { errors, slower } = shows[show] ?? {};
  const withConsole = param("console") !== "";
  const result = param("result");
  const isHidden = (r: TracedRequest) => (!withConsole && isConsoleCall(r)) || !hasResult(r, result);
  const [open, setOpen] = useState<TracedRequest>();
  const query = useLines<TraceEvent, TracedRequest>(
    "trace",
    { ...filter, errors, slower_ms: slower },
    paused || !!open,
    ({ request: r }) => r && [r.request_id, r],
    isHidden,
  );
  const flags = { errors, slower: slower && `${slower}ms` };
  const filtered = show !== "" || result !== "" || Object.values(filter).some(Boolean);
  const clear = () =>
    setParams(Object.fromEntries([...Object.keys(filter), "show", "result"].map((name) => [name, undefined])));
  const columns: Column<TracedRequest>[] = [
    {
      title: "Operation",
      cell: (r) => (
        <button type="button" class="link nowrap" onClick={() => setOpen(r)}>
          {r.operation}
        </button>
      ),
    },
    { title: "Result", cell: (r) => <Result request={r} /> },
    { title: "Time", cell: (r) => <ClockTime value={r.time} /> },
    {
      title: "Resource",
      cell: (r) =>
        (resourceOf(r) || r.code) && (
          <div class="stack two-lines">
            <span class="clamped">{visible(resourceOf(r))}</span>
            {(r.denied || r.code) && <span class="muted small">{visible(reasonOf(r))}</span>}
          </div>
        ),
    },
    { title: "Caller", width: 150, cell: (r) => callerText(r) && <span class="wraps">{callerText(r)}</span> },
    { title: "Gateway", optional: true, cell: (r) => <span class="nowrap">{r.node}</span> },
    { title: "Size", optional: true, numeric: true, cell: (r) => bytes(r.bytes_in + r.bytes_out) },
    { title: "Duration", numeric: true, cell: (r) => duration(r.duration_ms / 1000) },
  ];
  return frame({
    query,
    flags,
    held: !!open,
    gateways: query.data?.nodes?.watching,
    controls: (
      <>
        <Input
          label="Status, error or request ID"
          placeholder="Status, error or ID"
          value={result}
          onChange={(value) => setParams({ result: value })}
        />
        <Select
          label="Show"
          value={show}
          onChange={(value) => setParams({ show: value })}
          options={Object.entries(shows).map(([value, { label }]) => [value, label])}
        />
        <Checkbox
          label="Console activity"
          value={withConsole}
          onChange={(on) => setParams({ console: on ? "1" : undefined })}
        />
      </>
    ),
    content: (
      <>
        <Loaded query={query}>
          {(lines) => (
            <>
              <Gaps lines={lines} noun="request" />
              <Card flush>
                <Table
                  label="Requests"
                  columns={open ? columns.slice(0, 4) : columns}
                  rows={lines.rows.map(([, r]) => r).filter((r) => !isHidden(r))}
                  rowKey={(r) => r.request_id}
                  selected={open?.request_id}
                  empty={
                    filtered ? (
                      <NoMatch clear={clear} />
                    ) : (
                      <Empty icon={Activity} title="Waiting for requests" command={minikv(["trace"])}>
                        Each request appears here as soon as it ends. None has failed or been slow recently.
                      </Empty>
                    )
                  }
                />
              </Card>
            </>
          )}
        </Loaded>
        {open && <Details request={open} onClose={() => setOpen(undefined)} />}
      </>
    ),
  });
}
