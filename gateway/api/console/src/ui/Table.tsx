import { ArrowDown, ArrowUp } from "lucide";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { count } from "../lib/format";
import { Button } from "./Button";
import { Icon } from "./Icon";

export interface Column<T> {
  /** "" is the column of the row's actions. */
  title: string;
  cell: (row: T) => ComponentChildren;
  /** Makes the column sortable by this value. */
  sort?: (row: T) => string | number;
  numeric?: boolean;
  width?: number;
  /** Hides the column in a narrow table. */
  optional?: boolean;
}

interface Props<T> {
  label: string;
  columns: Column<T>[];
  rows: T[];
  rowKey: (row: T) => string | number;
  /** The key of the highlighted row. */
  selected?: string | number;
  /** What to show instead of a table without rows. */
  empty?: ComponentChildren;
}

const pageSize = 200;

/** A sortable table. In a narrow space, each row becomes a title and a line of labelled values. */
export function Table<T>({ label, columns, rows, rowKey, selected, empty }: Props<T>) {
  const [order, setOrder] = useState<{ title: string; sign: number }>();
  const [limit, setLimit] = useState(pageSize);
  if (rows.length === 0 && empty) return <>{empty}</>;
  const by = columns.find((column) => column.title === order?.title)?.sort;
  const sorted =
    by && order ? rows.toSorted((a, b) => order.sign * (Number(by(a) > by(b)) - Number(by(a) < by(b)))) : rows;
  const classOf = (c: Column<T>) =>
    `${c.numeric ? "numeric" : ""} ${c.optional ? "optional" : ""} ${c.title ? "" : "actions"}`;
  const heading = (c: Column<T>) => {
    const sign = order?.title === c.title ? order.sign : 0;
    const direction = sign > 0 ? "ascending" : "descending";
    return (
      <th
        key={c.title}
        scope="col"
        class={classOf(c)}
        style={{ width: c.width && `${c.width}px` }}
        aria-sort={sign ? direction : undefined}
      >
        {c.sort ? (
          <button type="button" onClick={() => setOrder({ title: c.title, sign: -sign || (c.numeric ? -1 : 1) })}>
            {c.title}
            {sign !== 0 && <Icon icon={sign > 0 ? ArrowUp : ArrowDown} size={12} />}
          </button>
        ) : (
          c.title || <span class="sr-only">Actions</span>
        )}
      </th>
    );
  };
  return (
    <div class="table">
      <table aria-label={label}>
        <thead>
          <tr>{columns.map(heading)}</tr>
        </thead>
        <tbody>
          {sorted.slice(0, limit).map((row) => (
            <tr key={rowKey(row)} class={rowKey(row) === selected ? "selected" : undefined}>
              {columns.map((c) => (
                <td key={c.title} class={classOf(c)} data-title={c.title}>
                  {c.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > limit && (
        <div class="table-more row">
          <span class="muted">
            Showing {count(limit)} of {count(rows.length)}
          </span>
          <Button onClick={() => setLimit(limit * 2)}>Show more</Button>
        </div>
      )}
    </div>
  );
}
