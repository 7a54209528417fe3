import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type Flags, minikv } from "../../lib/command";
import type { Query } from "../../lib/query";
import { param, setParams, withParams } from "../../lib/router";
import { Input } from "../../ui/Field";
import { Page, Tabs } from "../../ui/Page";
import { NodeFilter, PauseButton, StreamBadge } from "./parts";
import { useSettled } from "./stream";
import { Top } from "./Top";
import { Trace } from "./Trace";

const fields = [
  ["bucket", "Bucket"],
  ["prefix", "Key prefix"],
  ["caller", "Caller"],
  ["operation", "Operation"],
] as const;

/** What a tab needs from the page. */
export interface TabProps {
  /** The filters of both tabs. Their names are those of the request's fields and of the command's flags. */
  filter: Record<string, string | undefined>;
  paused: boolean;
  /** Renders the page around the tab's content. */
  frame: (parts: FrameParts) => ComponentChildren;
}

interface FrameParts {
  query: Query<unknown>;
  flags?: Flags;
  /** Whether the tab holds the stream by itself, as while it shows the details of a request. */
  held?: boolean;
  gateways?: string[];
  controls?: ComponentChildren;
  content: ComponentChildren;
}

export function Requests() {
  const top = param("tab") === "top";
  const [paused, setPaused] = useState(false);
  const names = [...fields.map(([name]) => name), "node"];
  const filter = useSettled(Object.fromEntries(names.map((name) => [name, param(name) || undefined])));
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
