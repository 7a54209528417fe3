import { ClipboardList, Download, RotateCw } from "lucide";
import { useEffect, useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { aws } from "../../lib/command";
import { csvCell, saveCSV, saveFile } from "../../lib/export";
import { exactTime, inputTime, plural, visible, zoneName } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { param, setParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { CodeBlock } from "../../ui/Command";
import { Filter, Input, Segmented } from "../../ui/Field";
import { Menu } from "../../ui/Menu";
import { Card, Drawer, Page } from "../../ui/Page";
import { Empty, Loaded, NoMatch } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { Facts, Status } from "../../ui/Values";
import { type AuditRecord, isReading, readAudit } from "./records";
import "../live/live.css";
import "./cluster.css";

const targetOf = (r: AuditRecord) => [r.bucket, r.key].filter(Boolean).join("/") || (r.resource ?? "");
/** For the admin API, the operation is only the service, and the action says what was done. */
const operationOf = (r: AuditRecord) => (r.action && !r.action.startsWith("s3:") ? r.action : r.operation) || "Unknown";
const callerOf = (r: AuditRecord) => r.caller?.replace(/^arn:aws:\w+::\d+:/, "") ?? r.access_key ?? "unknown";

function Result({ record: { allowed, status = 200, code } }: { record: AuditRecord }) {
  if (!allowed && (status === 401 || status === 403)) return <Status tone="bad">Denied</Status>;
  return <Status tone={status < 400 ? "good" : "warn"}>{status < 400 ? "Allowed" : (code ?? status)}</Status>;
}

const views: Record<string, (r: AuditRecord) => boolean> = {
  "": (r) => !isReading(operationOf(r)),
  denied: (r) => r.status === 401 || r.status === 403,
  all: () => true,
};

/** The URL has the time in UTC, so that a link means the same to everyone. */
function Until({ value }: { value: Date | "" }) {
  const [typed, setTyped] = useState("");
  const change = (text: string) => {
    setTyped(text);
    setParams({ until: text && new Date(text).toISOString().slice(0, 19) });
  };
  const shown = value && (Date.parse(typed) === value.getTime() ? typed : inputTime(value));
  return <Input type="datetime-local" step={1} max="9999-01-01T00:00" label="Until" value={shown} onChange={change} />;
}

function Export({ records }: { records: AuditRecord[] }) {
  const name = `audit-log-${inputTime(records[0]?.time ?? 0).slice(0, 10)}`;
  const asCSV = () => {
    const fields = [...new Set(records.flatMap(Object.keys))] as (keyof AuditRecord)[];
    const line = (values: unknown[]) =>
      `${values.map((v = "") => csvCell(typeof v === "string" ? v : JSON.stringify(v))).join(",")}\r\n`;
    saveCSV(`${name}.csv`, [line(fields), ...records.map((r) => line(fields.map((field) => r[field])))]);
  };
  const asJSON = () =>
    saveFile(
      `${name}.jsonl`,
      "application/jsonl",
      records.map((r) => `${JSON.stringify(r)}\n`),
    );
  const found = plural(records.length, "record");
  return (
    <Menu
      items={[
        { label: `${found} as CSV`, icon: Download, run: asCSV },
        { label: `${found} as JSON Lines`, icon: Download, run: asJSON },
      ]}
    >
      Export
    </Menu>
  );
}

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
    [r.caller, r.access_key, targetOf(r), operationOf(r), r.address, r.request_id, `status=${r.status}`, r.code]
      .join(" ")
      .toLowerCase()
      .includes(
        search
          .trim()
          .toLowerCase()
          .replace(/^s3:\/\//, ""),
      );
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
          <span class="muted small nowrap">Until ({zoneName(end())})</span>
          <Until value={until && end()} />
        </div>
        <Button kind="quiet" icon={RotateCw} label="Reload" onClick={query.reload} />
        {!!query.data?.records.length && <Export records={query.data.records} />}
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
                    <Empty icon={ClipboardList} title={`No records since ${exactTime(end().setUTCHours(0, 0, 0, 0))}`}>
                      Gateways deliver their records at the interval of the setting access-logs.interval.
                    </Empty>
                  )
                }
                columns={(
                  [
                    {
                      title: "Operation",
                      cell: (r) => (
                        <button type="button" class="link nowrap" onClick={() => setOpen(r)}>
                          {operationOf(r)}
                        </button>
                      ),
                    },
                    { title: "Result", cell: (r) => <Result record={r} /> },
                    { title: "Time", cell: (r) => <span class="nowrap">{exactTime(r.time)}</span> },
                    { title: "Caller", cell: (r) => <span class="audit-caller">{visible(callerOf(r))}</span> },
                    {
                      title: "Resource",
                      cell: (r) => (targetOf(r) ? <span class="clamped">{visible(targetOf(r))}</span> : undefined),
                    },
                    { title: "Address", optional: true, cell: (r) => <span class="nowrap">{r.address}</span> },
                  ] satisfies Column<AuditRecord>[]
                ).slice(0, open ? 3 : undefined)}
              />
              <div class="table-more row wrap small">
                <span class="muted">
                  Searched {plural(scanned, "record")}
                  {oldest && ` back to ${exactTime(oldest)}`}.
                  {unreadable > 0 && ` ${plural(unreadable, "line")} could not be read.`}
                </span>
                <Button onClick={more ? () => setDepth(depth * 2) : dayBefore}>
                  {more ? "Search further back" : "Earlier records"}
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
