// Below the list: how much of the folder it shows, or the actions for the selection.

import { ArrowDownToLine, ArrowUpToLine, LoaderCircle, X } from "lucide";
import { useState } from "preact/hooks";
import { bytes, count, plural, visible } from "../../../lib/format";
import { Button } from "../../../ui/Button";
import { Input } from "../../../ui/Field";
import { Icon } from "../../../ui/Icon";
import { Menu } from "../../../ui/Menu";
import type { Actions } from "../actions";
import type { Selection } from "../bulk/selection";
import { type Finder, foundMax, type Order } from "../find";
import type { Entry } from "../store";
import type { Window } from "./listing";

interface ListingProps {
  window: Window;
  rows: Entry[];
  onJump: (to: "start" | "end") => void;
  onGoTo: (name: string) => void;
}

function describeFolder(rows: Entry[]): string {
  const of = (kind: Entry["kind"]) => rows.filter((row) => row.kind === kind).length;
  const parts = [
    of("folder") > 0 && plural(of("folder"), "folder"),
    of("object") > 0 &&
      `${plural(of("object"), "object")}, ${bytes(rows.reduce((sum, row) => sum + (row.kind === "object" ? row.size : 0), 0))}`,
    of("marker") > 0 && `${count(of("marker"))} deleted`,
  ];
  return parts.filter(Boolean).join(" · ");
}

export function ListingFooter({ window: { after, next, offset }, rows, onJump, onGoTo }: ListingProps) {
  const [name, setName] = useState("");
  const whole = after === "" && next === null;
  if (whole && rows.length <= 100) return <p class="object-footer muted">{describeFolder(rows)}</p>;
  const range =
    offset === null
      ? `${plural(rows.length, "row")} loaded`
      : `Rows ${count(offset + 1)} to ${count(offset + rows.length)}`;
  const submit = (event: Event) => {
    event.preventDefault();
    onGoTo(name);
  };
  return (
    <div class="object-footer">
      <Button kind="quiet" icon={ArrowUpToLine} label="Go to the first object" onClick={() => onJump("start")} />
      <Button kind="quiet" icon={ArrowDownToLine} label="Go to the last object" onClick={() => onJump("end")} />
      <form class="go-to" onSubmit={submit}>
        <Input label="Go to name" placeholder="Go to name" value={name} onChange={setName} />
      </form>
      <p class="muted">
        {whole ? describeFolder(rows) : `${range} · ${next === null ? "end of the folder" : "more follow"}`}
      </p>
    </div>
  );
}

export function FoundFooter({ finder, order, shallow }: { finder: Finder; order: Order; shallow: boolean }) {
  const { entries, scanned, matched, bytes: size, state } = finder.found.value;
  const full = entries.length >= foundMax;
  const matches = shallow ? `${plural(matched, "object")} in this folder` : plural(matched, "match", "matches");
  const parts = [
    `${matches}, ${bytes(size)}`,
    order !== "key" && matched > entries.length && `showing the ${count(entries.length)} ${order}`,
    state === "complete" ? `looked at all ${plural(scanned, "key")}` : `looked at ${plural(scanned, "key")} so far`,
    state === "stopped" && (full ? "narrow the search to see the rest" : "incomplete"),
  ];
  return (
    <div class="object-footer">
      {state !== "complete" && !full && (
        <Button onClick={() => (state === "running" ? finder.stop() : finder.resume())}>
          {state === "running" && <Icon icon={LoaderCircle} class="spin" />}
          {state === "running" ? "Stop" : "Continue"}
        </Button>
      )}
      <p class="muted" role="status" aria-busy={state === "running"}>
        {parts.filter(Boolean).join(" · ")}
      </p>
    </div>
  );
}

interface SelectionProps {
  selection: Selection;
  /** Set if the selection is the whole prefix: the filter, or "". */
  filter?: string;
  actions: Actions;
  onClear: () => void;
}

export function SelectionBar({ selection, filter, actions, onClear }: SelectionProps) {
  const whole = filter ? `All that begin with "${visible(filter)}"` : "Everything in this folder";
  const buttons = [actions.recover, actions.download, actions.copy, actions.move, actions.delete];
  return (
    <section class="object-footer selection-bar" aria-label="Selection">
      <Button kind="quiet" icon={X} label="Clear selection" onClick={onClear} />
      <strong role="status">
        {filter === undefined ? `${count(selection.entries.length + selection.prefixes.length)} selected` : whole}
      </strong>
      {buttons.map(
        (action) =>
          action && (
            <Button key={action.label} class="shortcut" icon={action.icon} needs={action.needs} onClick={action.run}>
              {action.label}
            </Button>
          ),
      )}
      <Menu items={Object.values(actions)}>Actions</Menu>
    </section>
  );
}
