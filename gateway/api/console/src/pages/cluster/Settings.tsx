import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { visible } from "../../lib/format";
import type { SettingInfo } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { param, setParams } from "../../lib/router";
import { Filter, Segmented } from "../../ui/Field";
import { Card, Page } from "../../ui/Page";
import { Loaded, NoMatch } from "../../ui/States";
import { Badge } from "../../ui/Values";
import { MissingNodes } from "./Charts";
import { sentence } from "./Health";
import "./cluster.css";

const views: Record<string, (s: SettingInfo) => boolean> = {
  "": (s) => s.values.some((v) => v.source !== "default"),
  differing: (s) => s.differs,
  all: () => true,
};

function Setting({ setting: s }: { setting: SettingInfo }) {
  return (
    <div class="node-setting">
      <div>
        <code>
          <strong>{s.name}</strong>
        </code>
        <p class="hint">{sentence(s.usage)}</p>
      </div>
      <div class="stack tight">
        {(s.differs ? s.values : s.values.slice(0, 1)).map((v) => (
          <div class="row" key={v.node}>
            {s.differs && <span class="muted small nowrap">{v.node}</span>}
            <code class={v.value ? "grow" : "grow muted"}>{visible(v.value) || "not set"}</code>
            <Badge tone={v.source === "default" ? undefined : "info"}>{v.source}</Badge>
          </div>
        ))}
      </div>
    </div>
  );
}

export function Settings() {
  const query = useQuery((signal) => op("settings", {}, signal), []);
  const [filter, view] = [param("filter"), Object.hasOwn(views, param("show")) ? param("show") : ""];
  const wanted = (s: SettingInfo) =>
    filter ? `${s.name} ${s.env} ${s.usage}`.toLowerCase().includes(filter.toLowerCase()) : views[view]?.(s);
  return (
    <Page
      title="Settings"
      description="What each node runs with. To change a value, edit the node's flags, environment or file, and restart it."
      command={minikv(["settings"], { all: view === "all" })}
    >
      <div class="toolbar">
        <Filter label="Search all settings" value={filter} onChange={(value) => setParams({ filter: value })} />
        <Segmented
          label="Show"
          value={filter ? "all" : view}
          onChange={(show) => setParams({ show, filter: undefined })}
          options={[
            ["", "Changed"],
            ["differing", "Differing"],
            ["all", "All"],
          ]}
        />
      </div>
      <Loaded query={query}>
        {({ settings, missing }) => {
          const groups = [...Map.groupBy(settings.filter(wanted), (s) => s.group)];
          return (
            <>
              <MissingNodes missing={missing} />
              {groups.map(([group, members]) => (
                <Card key={group} title={group} flush>
                  {members.map((s) => (
                    <Setting key={s.name} setting={s} />
                  ))}
                </Card>
              ))}
              {groups.length === 0 && (
                <Card>
                  <NoMatch clear={() => setParams({ filter: undefined, show: "all" })} />
                </Card>
              )}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
