import { ClipboardList, RotateCw } from "lucide";
import { useEffect, useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { aws } from "../../lib/command";
import { exactTime, plural, visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { param, setParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { CodeBlock } from "../../ui/Command";
import { Filter, Input, Segmented } from "../../ui/Field";
import { Card, Drawer, Page } from "../../ui/Page";
import { Empty, Loaded, NoMatch } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Facts, Status } from "../../ui/Values";
import { type AuditRecord, readAudit } from "./records";
import "./cluster.css";

const targetOf = (r: AuditRecord) => [r.bucket, r.key].filter(Boolean).join("/") || (r.resource ?? "");
/** For the admin API, the operation is only the service, and the action says what was done. */
const operationOf = (r: AuditRecord) => (r.action && !r.action.startsWith("s3:") ? r.action : r.operation) || "Unknown";
const reading =
  /^(\w+:)?(Get|List|Head|Check|Simulate|Describe)|^(admin:)?(get|head|range|find|zip|console-ticket|status|settings|top|trace|log)$|\/(list|status|show|history|levels|plan)$/;
const callerOf = (r: AuditRecord) => r.caller?.replace(/^arn:aws:\w+::\d+:/, "") ?? r.access_key ?? "unknown";

function Result({ record: { allowed, status = 200, code } }: { record: AuditRecord }) {
  if (!allowed && (status === 401 || status === 403)) return <Status tone="bad">Denied</Status>;
  return <Status tone={status < 400 ? "good" : "warn"}>{status < 400 ? "Allowed" : (code ?? status)}</Status>;
}

const views: Record<string, (r: AuditRecord) => boolean> = {
  "": (r) => !reading.test(operationOf(r)),
  denied: (r) => r.status === 401 || r.status === 403,
  all: () => true,
};

function Records({ target }: { target: string }) {
  const [filter, until, view] = [
    param("filter"),
    param("until"),
    Object.hasOwn(views, param("show")) ? param("show") : "",
  ];
  const [search, setSearch] = useState(filter);
  const [depth, setDepth] = useState(1);
  const [open, setOpen] = useState<AuditRecord>();
  useEffect(() => {
    const timer = setTimeout(() => setSearch(filter), 300);
    return () => clearTimeout(timer);
  }, [filter]);
  const end = () => (Number.isNaN(Date.parse(`${until}Z`)) ? new Date() : new Date(`${until}Z`));
  const match = (r: AuditRecord) =>
    !!views[view]?.(r) &&
    [r.caller, r.access_key, targetOf(r), operationOf(r), r.address, r.request_id]
      .join(" ")
      .toLowerCase()
      .includes(search.toLowerCase());
  const query = useQuery(
    (signal) => readAudit(target, end(), match, depth, signal),
    [target, until, search, view, depth],
    { manual: true },
  );
  const dayBefore = () =>
    setParams({ until: `${new Date(end().getTime() - 86400_000).toISOString().slice(0, 10)}T23:59:59` });
  return (
    <>
      <div class="toolbar">
        <Filter
          label="Caller, key, operation or address"
          value={filter}
          onChange={(value) => setParams({ filter: value })}
        />
        <Segmented
          label="Show"
          value={view}
          onChange={(show) => setParams({ show })}
          options={[
            ["", "Changes"],
            ["denied", "Denied"],
            ["all", "All"],
          ]}
        />
        <div class="row until">
          <span class="muted small nowrap">Until (UTC)</span>
          <Input
            type="datetime-local"
            step={1}
            label="Until (UTC)"
            value={until}
            onChange={(value) => setParams({ until: value })}
          />
        </div>
        <Button kind="quiet" icon={RotateCw} label="Reload" onClick={query.reload} />
      </div>
      <Card flush>
        <Loaded query={query}>
          {({ records, scanned, oldest, unreadable, more }) => (
            <>
              <Table
                label="Audit records"
                rows={records}
                rowKey={(r) => records.indexOf(r)}
                selected={open && records.indexOf(open)}
                empty={
                  scanned > 0 ? (
                    <NoMatch clear={() => setParams({ filter: undefined, show: "all" })} />
                  ) : (
                    <Empty icon={ClipboardList} title="No records on this day">
                      Gateways deliver their records at the interval of the setting access-logs.interval.
                    </Empty>
                  )
                }
                columns={[
                  {
                    title: "Operation",
                    cell: (r) => (
                      <button type="button" class="link" onClick={() => setOpen(r)}>
                        {operationOf(r)}
                      </button>
                    ),
                  },
                  { title: "Result", cell: (r) => <Result record={r} /> },
                  { title: "Time (UTC)", cell: (r) => <span class="nowrap">{r.time.slice(11, 19)}</span> },
                  { title: "Caller", cell: (r) => visible(callerOf(r)) },
                  { title: "Resource", cell: (r) => visible(targetOf(r)) || undefined },
                  { title: "Address", optional: true, cell: (r) => r.address },
                ]}
              />
              <div class="table-more row wrap small">
                <span class="muted">
                  Searched {plural(scanned, "record")}
                  {oldest && ` back to ${exactTime(oldest)}`}.
                  {unreadable > 0 && ` ${plural(unreadable, "line")} could not be read.`}
                </span>
                <Button onClick={more ? () => setDepth(depth * 2) : dayBefore}>
                  {more ? "Search further back" : "Previous day"}
                </Button>
              </div>
            </>
          )}
        </Loaded>
      </Card>
      {open && (
        <Drawer title={operationOf(open)} subtitle={exactTime(open.time)} onClose={() => setOpen(undefined)}>
          <Facts
            rows={Object.entries(open).map(([name, value]) => [name, <code key={name}>{visible(String(value))}</code>])}
          />
        </Drawer>
      )}
    </>
  );
}

export function Audit() {
  const query = useQuery(async (signal) => {
    const { settings } = await op("settings", {}, signal);
    return settings.find((s) => s.name === "audit.bucket")?.values.find((v) => v.value)?.value;
  }, []);
  const command = query.data && aws(["s3", "sync", `s3://${query.data}`, "audit-log"]);
  return (
    <Page title="Audit log" description="Who made each request, and whether it was allowed." command={command}>
      <Loaded query={query}>
        {(target) =>
          target ? (
            <Records target={target} />
          ) : (
            <Card>
              <Empty
                icon={ClipboardList}
                title="The audit log is not written to a bucket"
                action={<CodeBlock text="minikv serve --audit.bucket audit-log" />}
              >
                The console reads the audit log from a bucket. Create one as root, name it in the setting audit.bucket,
                and restart the gateways.
              </Empty>
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}
