// What the live pages share.
import { Pause, Play, Radio } from "lucide";
import { plural, visible } from "../../lib/format";
import { useStatus } from "../../lib/health";
import type { TracedRequest } from "../../lib/ops.gen";
import type { Query } from "../../lib/query";
import { param, setParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { Select } from "../../ui/Field";
import { Notice } from "../../ui/States";
import { Badge } from "../../ui/Values";
import { MissingNodes } from "../cluster/Charts";
import type { Lines } from "./stream";
import "./live.css";

export function PauseButton({ paused, onChange }: { paused: boolean; onChange: (paused: boolean) => void }) {
  return (
    <Button icon={paused ? Play : Pause} onClick={() => onChange(!paused)}>
      {paused ? "Resume" : "Pause"}
    </Button>
  );
}

export function StreamBadge({ query, paused }: { query: Query<unknown>; paused: boolean }) {
  if (query.error !== undefined) return <Badge tone="bad">Disconnected</Badge>;
  if (query.updated === undefined) return null;
  return (
    <Badge tone={paused ? "warn" : "good"} icon={paused ? Pause : Radio}>
      {paused ? "Paused" : "Live"}
    </Badge>
  );
}

/** Chooses a node, in a cluster. seen are the nodes in the stream, for users who may not read the status. */
export function NodeFilter({ seen = [], gateways }: { seen?: string[]; gateways?: boolean }) {
  const known = useStatus().data?.nodes.filter((n) => !gateways || n.roles.includes("gateway"));
  const node = param("node");
  const names = [...new Set([...(known?.map((n) => n.node) ?? []), ...seen, ...(node ? [node] : [])])].sort();
  if (names.length < 2 && !node) return null;
  return (
    <Select
      label={gateways ? "Gateway" : "Node"}
      value={node}
      onChange={(value) => setParams({ node: value })}
      options={[["", gateways ? "All gateways" : "All nodes"], ...names.map((name) => [name, name] as const)]}
    />
  );
}

/** Says what a stream lacks. */
export function Gaps({ lines: { nodes, dropped }, noun }: { lines: Lines<unknown>; noun: string }) {
  return (
    <>
      <MissingNodes missing={nodes?.missing ?? []} />
      {dropped > 0 && (
        <Notice tone="warn" title={`${plural(dropped, noun)} could not be shown`}>
          <p>They arrived faster than the browser read them. Narrow the filter.</p>
        </Notice>
      )}
    </>
  );
}

const clock = new Intl.DateTimeFormat("en-GB", {
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  fractionalSecondDigits: 3,
});
const day = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

/** The local time, with the date unless it is today. */
export function ClockTime({ value }: { value: string }) {
  const date = new Date(value);
  const today = date.toDateString() === new Date().toDateString();
  return (
    <time class="clock nowrap" dateTime={date.toISOString()}>
      {today ? "" : `${day.format(date)} `}
      {clock.format(date)}
    </time>
  );
}

/** Shortens an ARN to root, user/NAME or assumed-role/ROLE/SESSION, after the account if that is another one. */
export function callerName(arn: string | undefined, ownAccount: string): string {
  const [, account, name] = /^arn:aws:\w+::(\d+):(.*)$/s.exec(arn ?? "") ?? [];
  if (!name) return visible(arn ?? "");
  return visible(account === ownAccount ? name : `${account}/${name}`);
}

export const resourceOf = (r: TracedRequest): string =>
  r.key ? `${r.bucket}/${r.key}` : r.bucket || r.path?.replace("/admin/v1/", "") || "";
