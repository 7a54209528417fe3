import { useState } from "preact/hooks";
import { isS3URI, parseAddress } from "../../lib/address";
import { minikv } from "../../lib/command";
import { param, setParams, withParams } from "../../lib/router";
import { Input } from "../../ui/Field";
import { Page, Tabs } from "../../ui/Page";
import { NodeFilter, PauseButton, StreamBadge } from "./parts";
import { useSettled } from "./stream";
import { Top } from "./Top";
import { Trace } from "./Trace";
import type { FrameParts } from "./tab";

const fields = [
  ["bucket", "Bucket"],
  ["prefix", "Key prefix"],
  ["caller", "Caller"],
  ["operation", "Operation"],
] as const;

export function Requests() {
  const top = param("tab") === "top";
  const [paused, setPaused] = useState(false);
  const { bucket, key } = parseAddress(isS3URI(param("prefix")) ? param("prefix") : param("bucket"));
  const prefix = isS3URI(param("prefix")) ? key : key + param("prefix");
  const [caller, operation] = [param("caller").trim(), param("operation").trim()];
  const typed = { bucket, prefix, caller, operation, node: param("node") };
  const filter = useSettled(
    Object.fromEntries(Object.entries(typed).map(([name, value]) => [name, value || undefined])),
  );
  const frame = ({ query, flags, held, gateways, controls, content }: FrameParts) => (
    <Page
      title="Requests"
      description="What all gateways are serving right now."
      badges={<StreamBadge query={query} paused={paused || !!held} />}
      actions={!held && <PauseButton paused={paused} onChange={setPaused} />}
      command={minikv([top ? "top" : "trace"], { ...filter, ...flags })}
    >
      <Tabs
        label="View"
        tabs={[
          { label: "Trace", href: withParams({ tab: undefined }), current: !top },
          { label: "Top", href: withParams({ tab: "top" }), current: top },
        ]}
      />
      <div class="toolbar request-filters">
        {fields.map(([name, label]) => (
          <Input
            key={name}
            label={label}
            placeholder={label}
            value={param(name)}
            onChange={(value) => setParams({ [name]: value })}
          />
        ))}
        <NodeFilter seen={gateways} gateways />
        {controls}
      </div>
      {content}
    </Page>
  );
  const Tab = top ? Top : Trace;
  return <Tab filter={filter} paused={paused} frame={frame} />;
}
