import { minikv } from "../../lib/command";
import { useStatus } from "../../lib/health";
import { param, setParams } from "../../lib/router";
import { Segmented, Select } from "../../ui/Field";
import { Page } from "../../ui/Page";
import { Loaded, Notice } from "../../ui/States";
import { Charts, chartNames, MissingNodes, useHistory } from "./Charts";

const periods: Record<string, number> = { "15m": 900, "1h": 3600, "6h": 21600, "24h": 86400, "7d": 604800 };

export function Metrics() {
  const period = Object.hasOwn(periods, param("last")) ? param("last") : "1h";
  const seconds = periods[period] as number;
  const node = param("node");
  const query = useHistory(seconds, node !== "");
  const nodes = useStatus().data?.nodes.map((n) => [n.node, n.node] as const) ?? [];
  return (
    <Page
      title="Metrics"
      description="Each node keeps seven days of its own history."
      command={minikv(["metrics"], { last: `${seconds / 60}m`, node: node || undefined })}
    >
      <div class="toolbar">
        <Segmented
          label="Period"
          value={period}
          onChange={(last) => setParams({ last })}
          options={Object.keys(periods).map((p) => [p, p])}
        />
        {nodes.length > 1 && (
          <Select
            label="Node"
            value={node}
            onChange={(value) => setParams({ node: value })}
            options={[["", "All nodes"], ...nodes]}
          />
        )}
      </div>
      <Loaded query={query}>
        {(history) => {
          const series = node ? history.nodes?.find((n) => n.node === node)?.series : history.total;
          return (
            <>
              <MissingNodes missing={history.missing} />
              {!node && history.missing.length === 0 && history.incomplete.slice(0, -2).some(Boolean) && (
                <p class="muted small">For a part of this period, the totals lack a node that was not running.</p>
              )}
              {series ? (
                <Charts history={history} series={series} names={chartNames} />
              ) : (
                <Notice>There is no history of {node}.</Notice>
              )}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
