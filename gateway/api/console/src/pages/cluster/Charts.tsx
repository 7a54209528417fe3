// The charts of the store's history.
import { op } from "../../lib/admin";
import { bytes, count, duration } from "../../lib/format";
import type { HistoryAnswer, HistorySeries, MissingNode } from "../../lib/ops.gen";
import { type Query, useQuery } from "../../lib/query";
import { Notice } from "../../ui/States";
import { Chart, type ChartProps, type Line } from "./Chart";

const rate = (v: number) => `${count(v >= 100 ? Math.round(v) : Number(v.toPrecision(2)))}/s`;
const whole = (v: number) => (Number.isInteger(v) || v > 10 ? count(Math.round(v)) : v.toFixed(1));
const milliseconds = (v: number) => duration(v / 1000);

type Definition = Pick<ChartProps, "format" | "binary"> & { lines: (s: HistorySeries) => Line[] };

const byKind = (field: "rate" | "p99_ms") => (s: HistorySeries) =>
  (["get", "put", "list", "other"] as const).map((kind, i) => ({
    label: ["Read", "Write", "List", "Other"][i] ?? "",
    values: s[kind][field],
  }));

const definitions = {
  Requests: { format: rate, lines: byKind("rate") },
  Throughput: {
    format: (v) => `${bytes(v)}/s`,
    binary: true,
    lines: (s) => [
      { label: "Download", values: s.bytes_out },
      { label: "Upload", values: s.bytes_in },
    ],
  },
  Latency: {
    format: milliseconds,
    lines: (s) => [
      { label: "Median", values: s.all.p50_ms },
      { label: "99th percentile", values: s.all.p99_ms },
    ],
  },
  Errors: {
    format: rate,
    lines: (s) => [
      { label: "Client (4xx)", values: s.client_errors },
      { label: "Server (5xx)", values: s.server_errors, bad: true },
    ],
  },
  "99th percentile by operation": { format: milliseconds, lines: byKind("p99_ms") },
  Space: {
    format: bytes,
    binary: true,
    lines: (s) => [
      { label: "On disk", values: s.used_bytes },
      { label: "Objects", values: s.object_bytes },
    ],
  },
  Objects: { format: whole, lines: (s) => [{ label: "Objects", values: s.objects }] },
  Replication: {
    format: whole,
    lines: (s) => [
      { label: "Raft lag, entries", values: s.raft_lag },
      { label: "Missing replicas", values: s.missing_replicas, bad: true },
    ],
  },
  CPU: { format: (v) => v.toFixed(2), lines: (s) => [{ label: "Cores in use", values: s.cpu }] },
  Memory: { format: bytes, binary: true, lines: (s) => [{ label: "Resident", values: s.memory_bytes }] },
} satisfies Record<string, Definition>;

export const chartNames = Object.keys(definitions) as (keyof typeof definitions)[];

export const useHistory = (seconds: number, perNode = false): Query<HistoryAnswer> =>
  useQuery((signal) => op("metrics/history", { seconds, per_node: perNode }, signal), [seconds, perNode], {
    poll: 10_000,
  });

/** Names the nodes that an answer lacks. */
export function MissingNodes({ missing }: { missing: MissingNode[] }) {
  if (missing.length === 0) return null;
  return (
    <Notice tone="warn" title="Some nodes did not answer, so this is incomplete">
      {missing.map(({ node, reason }) => (
        <p key={node}>
          {node}: {reason}
        </p>
      ))}
    </Notice>
  );
}

export function Charts({
  history,
  series,
  names,
}: {
  history: HistoryAnswer;
  series: HistorySeries;
  names: typeof chartNames;
}) {
  // A store that is younger than the period is shown from its first sample on.
  const first = Math.max(
    0,
    Math.min(
      history.total.cpu.findIndex((v) => v !== null),
      history.times.length - 6,
    ),
  );
  const times = history.times.slice(first);
  return (
    <div class="columns charts">
      {names.map((name) => {
        const { lines, ...rest } = definitions[name];
        return (
          <Chart
            key={name}
            title={name}
            times={times}
            lines={lines(series).map((l) => ({ ...l, values: l.values.slice(first) }))}
            {...rest}
          />
        );
      })}
    </div>
  );
}
