// The rows of a folder or a search. Only those in view are in the document, so the grid keeps the
// focus itself, and aria-activedescendant names the row that the keyboard is on.
// biome-ignore-all lint/a11y/useSemanticElements: the rows of a table cannot be placed freely
// biome-ignore-all lint/a11y/useFocusableInteractive: the grid has the focus
// biome-ignore-all lint/a11y/useKeyWithClickEvents: the grid handles the keys

import { signal } from "@preact/signals";
import { ArrowDown, ArrowUp } from "lucide";
import { useId, useLayoutEffect, useRef } from "preact/hooks";
import { visible } from "../../../lib/format";
import { navigate } from "../../../lib/router";
import { Icon } from "../../../ui/Icon";
import { Menu, type MenuItem } from "../../../ui/Menu";
import { Badge, Name, Size, Time } from "../../../ui/Values";
import type { Order } from "../find";
import { iconOf } from "../icons";
import type { Entry } from "../store";
import { useVisibleRows } from "../virtual";
import type { Marks } from "./marks";

// The same as --row in the style sheet.
const phone = matchMedia("(max-width: 719px)");
const rowHeight = signal(phone.matches ? 56 : 36);
phone.addEventListener("change", () => {
  rowHeight.value = phone.matches ? 56 : 36;
});

const headHeight = 36;

/** The next page is loaded when the view is this many rows from the edge. */
const lookAhead = 200;

/** The row that the keyboard is on. A new object scrolls to its row, also for the same key. */
export interface Cursor {
  key: string;
  /** Puts the row at the top of the view. */
  top?: boolean;
}

interface Props {
  folder: string;
  rows: Entry[];
  /** The number of rows before these, and of all rows, if they are known. */
  offset: number | null;
  total: number | null;
  cursor?: Cursor;
  onCursor: (cursor: Cursor) => void;
  marks: Marks;
  /** The object whose details are open. */
  openKey: string;
  order: Order;
  onOrder: (order: Order) => void;
  hrefOf: (row: Entry) => string;
  menuOf: (row: Entry) => MenuItem[];
  onDelete: (row: Entry) => void;
  onParent: () => void;
  onJump: (to: "start" | "end") => void;
  onEdge: (edge: "start" | "end") => void;
}

export function Grid(props: Props) {
  const { rows, cursor, marks, offset, order } = props;
  const id = useId();
  const scroller = useRef<HTMLDivElement>(null);
  const height = rowHeight.value;
  const seen = useRef<{ rows: Entry[]; cursor?: Cursor; top: number; current: number; fromStart?: boolean }>({
    rows,
    top: 0,
    current: 0,
  });
  // If the cursor's row is gone, the one that took its place has the cursor.
  const found = cursor ? rows.findIndex((row) => row.key === cursor.key) : 0;
  const current = found >= 0 ? found : Math.min(seen.current.current, rows.length - 1);
  const shown = useVisibleRows(scroller, rows.length, height, current);

  const checkEdges = () => {
    const view = scroller.current as HTMLElement;
    seen.current.top = view.scrollTop;
    if (view.scrollHeight - view.scrollTop - view.clientHeight < lookAhead * height) props.onEdge("end");
    if (view.scrollTop < lookAhead * height) props.onEdge("start");
  };

  // When rows come and go above the view, the row at its top stays where it is.
  useLayoutEffect(() => {
    const view = scroller.current as HTMLElement;
    const old = seen.current;
    const oldIndex = Math.floor(old.top / height);
    const anchor = old.rows[oldIndex]?.key;
    const index = old.rows === rows ? -1 : rows.findIndex((row) => row.key === anchor);
    if (index >= 0 && index !== oldIndex && (old.top > 0 || !old.fromStart)) {
      view.scrollTop = old.top + (index - oldIndex) * height;
    }
    if (cursor && cursor !== old.cursor && found >= 0) {
      const top = current * height;
      const bottom = top + height + headHeight - view.clientHeight;
      view.scrollTop = cursor.top ? top : Math.min(top, Math.max(bottom, view.scrollTop));
    }
    seen.current = { rows, cursor, top: view.scrollTop, current, fromStart: offset === 0 };
    checkEdges();
  }, [rows, cursor]);

  const onKeyDown = (event: KeyboardEvent) => {
    const row = rows[current];
    if (event.target !== event.currentTarget || !row || event.altKey) return;
    const page = Math.floor((scroller.current?.clientHeight ?? 0) / height) - 1;
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page }[event.key];
    if (step !== undefined) {
      const next = rows[Math.max(0, Math.min(rows.length - 1, current + step))] as Entry;
      if (event.shiftKey) marks.extend(row, next);
      else marks.endRange();
      props.onCursor({ key: next.key });
    } else if (event.key === "Home" || event.key === "End") props.onJump(event.key === "Home" ? "start" : "end");
    else if (event.key === "Enter") navigate(props.hrefOf(row));
    else if (event.key === "Backspace") props.onParent();
    else if (event.key === " ") marks.toggle(row);
    else if (event.key === "a" && (event.ctrlKey || event.metaKey)) marks.selectAll();
    else if (event.key === "Delete") props.onDelete(row);
    else if (event.key === "Escape" && marks.selection && !props.openKey) marks.clear();
    else return;
    event.preventDefault();
  };

  const heading = (title: string, name: string, down: Order, up: Order) => {
    const direction = order === up ? "ascending" : order === down ? "descending" : undefined;
    return (
      <div role="columnheader" class={name} aria-sort={direction}>
        <button type="button" onClick={() => props.onOrder(order === down ? up : down)}>
          {title}
          {direction && <Icon icon={order === up ? ArrowUp : ArrowDown} size={12} />}
        </button>
      </div>
    );
  };

  const renderRow = (index: number) => {
    const row = rows[index] as Entry;
    const name = row.key.slice(props.folder.length) || row.key;
    const selected = marks.has(row);
    const deleted = row.kind === "marker" || row.emptied;
    const click = (event: MouseEvent) => {
      const on = event.target as Element;
      const link = on.closest("a");
      const modified = event.ctrlKey || event.metaKey;
      if (link && modified) return;
      if (link) event.preventDefault();
      scroller.current?.focus({ preventScroll: true });
      if (event.shiftKey) marks.extend(rows[current] as Entry, row);
      else if (modified || on.closest(".pick")) marks.toggle(row);
      else navigate(props.hrefOf(row));
      props.onCursor({ key: row.key });
    };
    return (
      <div
        role="row"
        key={`${row.kind === "folder"} ${row.key}`}
        id={`${id}-${index}`}
        class={`${row.kind} ${deleted ? "deleted" : ""} ${index === current ? "current" : ""} ${row.key === props.openKey ? "open" : ""}`}
        aria-rowindex={offset === null ? undefined : offset + index + 2}
        aria-selected={selected}
        style={{ top: `${index * height}px` }}
        onClick={click}
      >
        <div role="gridcell" class="pick">
          <input type="checkbox" tabIndex={-1} checked={selected} aria-label={`Select ${visible(name)}`} />
        </div>
        <div role="gridcell" class="title">
          <Icon icon={iconOf(row.key)} />
          <a href={props.hrefOf(row)} tabIndex={-1} draggable={false} aria-label={visible(name)}>
            <Name value={name} />
          </a>
          {row.by && <span class="muted small deleted-by">deleted by {row.by}</span>}
        </div>
        <div role="gridcell" class="size">
          {row.kind === "object" && <Size value={row.size} />}
          {deleted && <Badge>Deleted</Badge>}
        </div>
        <div role="gridcell" class="modified">
          {row.kind !== "folder" && <Time value={row.modified} />}
        </div>
        <div role="gridcell" class="more">
          <Menu
            label={`Actions for ${visible(name)}`}
            tabIndex={index === current ? 0 : -1}
            items={props.menuOf(row)}
          />
        </div>
      </div>
    );
  };

  return (
    <div
      ref={scroller}
      class="object-grid"
      role="grid"
      tabIndex={0}
      aria-label="Objects"
      aria-multiselectable="true"
      aria-rowcount={props.total === null ? -1 : props.total + 1}
      aria-activedescendant={`${id}-${current}`}
      onKeyDown={onKeyDown}
      onScroll={checkEdges}
    >
      <div role="row" class="head" aria-rowindex={1}>
        <div role="columnheader" class="pick">
          <label>
            <span class="sr-only">Select all</span>
            <input
              type="checkbox"
              checked={marks.all}
              indeterminate={!marks.all && marks.selection !== undefined}
              onChange={() => (marks.all ? marks.clear() : marks.selectAll())}
            />
          </label>
        </div>
        {heading("Name", "title", "key", "key")}
        {heading("Size", "size", "largest", "smallest")}
        {heading("Modified", "modified", "newest", "oldest")}
        <div role="columnheader" class="more">
          <span class="sr-only">Actions</span>
        </div>
      </div>
      <div role="rowgroup" style={{ height: `${rows.length * height}px` }}>
        {shown.map(renderRow)}
      </div>
    </div>
  );
}
