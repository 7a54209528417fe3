import { ScrollText } from "lucide";
import { useState } from "preact/hooks";
import { minikv } from "../../lib/command";
import { count, visible } from "../../lib/format";
import type { LogEvent, LogLine } from "../../lib/ops.gen";
import { param, setParams } from "../../lib/router";
import { user } from "../../lib/session";
import { Button } from "../../ui/Button";
import { Checkbox, Filter, Segmented } from "../../ui/Field";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded, NoMatch, type Tone } from "../../ui/States";
import { Badge } from "../../ui/Values";
import { ChangeLevelButton, TemporaryLevels } from "./Level";
import { ClockTime, Gaps, NodeFilter, PauseButton, StreamBadge } from "./parts";
import { useLines, useSettled } from "./stream";

const levels = [
  ["", "All"],
  ["info", "Info"],
  ["warn", "Warnings"],
  ["error", "Errors"],
] as const;

const tones: Record<string, Tone | undefined> = { info: "info", warn: "warn", error: "bad" };

function Entry({ line }: { line: LogLine }) {
  return (
    <li>
      <span class="log-head muted">
        <ClockTime value={line.time} />
        <span class="log-level">
          <Badge tone={tones[line.level]}>{line.level}</Badge>
        </span>
        <span class="nowrap">{line.node}</span>
      </span>
      <span class="log-text">
        {line.logger && <span class="muted">{visible(line.logger)}: </span>}
        <strong>{visible(line.message)}</strong>
        {Object.entries(line.fields ?? {}).map(([name, value]) => (
          <span key={name}>
            {" "}
            <span class="muted">{visible(name)}=</span>
            {visible(typeof value === "string" && /^\S+$/.test(value) ? value : JSON.stringify(value))}
          </span>
        ))}
      </span>
    </li>
  );
}

function Entries({ rows }: { rows: [string, LogLine][] }) {
  const [limit, setLimit] = useState(100);
  return (
    <>
      <ol class="log mono" aria-label="Log lines, newest first">
        {rows.slice(0, limit).map(([key, line]) => (
          <Entry key={key} line={line} />
        ))}
      </ol>
      {rows.length > limit && (
        <div class="table-more row">
          <span class="muted small">
            Showing {count(limit)} of the last {count(rows.length)}
          </span>
          <Button onClick={() => setLimit(limit * 2)}>Show more</Button>
        </div>
      )}
    </>
  );
}

export function Log() {
  const [paused, setPaused] = useState(false);
  const level = levels.find(([name]) => name === param("level"))?.[0] ?? "";
  const [node, requests] = [param("node") || undefined, param("requests") !== ""];
  const contains = useSettled(param("filter")) || undefined;
  const request = { node, level: level || undefined, contains, no_requests: !requests };
  const query = useLines<LogEvent, LogLine>("log", request, paused, ({ line }) => line && [JSON.stringify(line), line]);
  const command = minikv(["log"], { node, level: request.level, grep: contains, "no-requests": !requests });
  return (
    <Page
      title="Log"
      description="The latest lines of all nodes, newest first."
      badges={<StreamBadge query={query} paused={paused} />}
      command={command}
      actions={
        <>
          <PauseButton paused={paused} onChange={setPaused} />
          <ChangeLevelButton />
        </>
      }
    >
      <TemporaryLevels />
      <div class="toolbar log-filters">
        <Filter label="Search the log" value={param("filter")} onChange={(filter) => setParams({ filter })} />
        <Segmented
          label="Lowest level"
          value={level}
          onChange={(value) => setParams({ level: value })}
          options={[...levels]}
        />
        <NodeFilter seen={query.data?.nodes?.watching} />
        {user().root && (
          <Checkbox
            label="Request lines"
            value={requests}
            onChange={(on) => setParams({ requests: on ? "1" : undefined })}
          />
        )}
      </div>
      <Loaded query={query}>
        {(lines) => (
          <>
            <Gaps lines={lines} noun="line" />
            <Card flush>
              {lines.rows.length > 0 ? (
                <Entries rows={lines.rows} />
              ) : level || node || contains ? (
                <NoMatch clear={() => setParams({ level: undefined, node: undefined, filter: undefined })} />
              ) : (
                <Empty icon={ScrollText} title="No log lines yet" command={command}>
                  New lines appear here as the nodes write them. A lower log level shows more.
                </Empty>
              )}
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
