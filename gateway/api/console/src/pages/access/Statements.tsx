import { Ban, Check } from "lucide";
import { visible } from "../../lib/format";
import { type Column, Table } from "../../ui/Table";
import { Badge } from "../../ui/Values";
import { arn } from "./iam";
import { many, principalsOf, type Statement, statementsOf } from "./policy";
import "./access.css";

type Row = Statement & { index: number };

function Values({ title, values, except }: { title: string; values: string[]; except?: unknown }) {
  return (
    <div class="stack access-values" data-title={title}>
      {except !== undefined && <span class="muted small">All except</span>}
      {values.map((value, i) => (
        <code key={i}>
          {visible(
            String(value)
              .replace(/^arn:aws:s3:::/, "")
              .replace(arn("oidc-provider/"), "")
              .replace(arn(""), ""),
          )}
        </code>
      ))}
    </div>
  );
}

const conditionsOf = ({ Condition = {} }: Statement): string[] =>
  Object.entries(Condition).flatMap(([operator, keys]) =>
    Object.entries(keys).map(([key, values]) => `${key} ${operator} ${many(values).join(", ")}`),
  );

const lists: [title: string, values: (s: Statement) => string[], except?: keyof Statement][] = [
  ["Principals", (s) => principalsOf(s.Principal ?? s.NotPrincipal), "NotPrincipal"],
  ["Actions", (s) => many(s.Action ?? s.NotAction), "NotAction"],
  ["Resources", (s) => many(s.Resource ?? s.NotResource), "NotResource"],
  ["Conditions", conditionsOf],
];

/** A stored policy as a table of its statements. selected is the index of one to highlight. */
export function Statements({ document, selected }: { document: string; selected?: number }) {
  const rows = statementsOf(document).map((statement, index) => ({ ...statement, index }));
  const columns: Column<Row>[] = [
    {
      title: "Statement",
      cell: (s) => (
        <div class="row wrap">
          <Badge tone={s.Effect === "Allow" ? "good" : "bad"} icon={s.Effect === "Allow" ? Check : Ban}>
            {s.Effect}
          </Badge>
          {visible(s.Sid || `Statement ${s.index + 1}`)}
        </div>
      ),
    },
    ...lists
      .filter(([, values]) => rows.some((s) => values(s).length > 0))
      .map(([title, values, except]) => ({
        title,
        cell: (s: Row) =>
          values(s).length > 0 && <Values title={title} values={values(s)} except={except && s[except]} />,
      })),
  ];
  return (
    <div class="access-statements">
      <Table label="Statements" columns={columns} rows={rows} rowKey={(s) => s.index} selected={selected} />
    </div>
  );
}
