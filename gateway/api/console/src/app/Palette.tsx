// The search for pages, buckets, objects, users and actions.
import { useState } from "preact/hooks";
import type { Destination } from "../lib/area";
import { isDenied } from "../lib/http";
import { useAnyAllowed } from "../lib/permissions";
import { useQuery } from "../lib/query";
import { href, navigate } from "../lib/router";
import { useDebounced } from "../pages/access/useDebounced";
import { Dialog, openDialog, useCloseDialog } from "../ui/Dialog";
import { Icon } from "../ui/Icon";
import { ErrorNotice } from "../ui/States";
import { areas } from "./areas";
import { useMenu } from "./menu";

/** The number of matches whose permissions are checked. */
const checkedMax = 50;

function Palette() {
  const close = useCloseDialog();
  const [text, setText] = useState("");
  const [active, setActive] = useState(0);
  const more = useQuery((signal) => Promise.allSettled(areas.map((area) => area.destinations?.(signal) ?? [])), []);
  const failure = more.data?.find((r) => r.status === "rejected" && !isDenied(r.reason)) as PromiseRejectedResult;
  const wanted = text.trim().toLowerCase();
  const settled = useDebounced(text.trim());
  const search = useQuery(
    async (signal) => (await Promise.all(areas.map((area) => area.search?.(settled, signal) ?? []))).flat(),
    [settled],
  );
  const searched = settled === text.trim() ? search.data : undefined;
  const matches = (d: Destination) =>
    wanted
      .split(/\s+/)
      .every((word) => d.label.toLowerCase().includes(word) || ` ${d.keywords ?? ""}`.includes(` ${word}`));
  // What only its keywords match comes last.
  const position = (d: Destination) => d.label.toLowerCase().indexOf(wanted) + 1 || 1000;
  const found = [
    ...useMenu().map((entry): Destination => ({ ...entry, kind: "Page", go: href([entry.path]) })),
    ...(more.data ?? []).flatMap((result) => (result.status === "fulfilled" ? result.value : [])),
  ]
    .filter(matches)
    .sort((a, b) => position(a) - position(b))
    .slice(0, checkedMax)
    .filter((d) => useAnyAllowed(d.needsAny))
    .slice(0, 10)
    .concat(searched ?? [])
    .slice(0, 14);
  const choose = ({ go }: Destination) => {
    close();
    setTimeout(typeof go === "string" ? () => navigate(go) : go);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === "ArrowDown") setActive((active + 1) % found.length || 0);
    else if (event.key === "ArrowUp") setActive((active + found.length - 1) % found.length || 0);
    else if (event.key === "Enter" && found[active]) choose(found[active]);
    else return;
    event.preventDefault();
  };
  return (
    <Dialog title="Search" class="palette">
      <input
        class="control"
        role="combobox"
        aria-label="Pages, buckets, objects, users and actions"
        placeholder="Pages, buckets, objects, users and actions"
        aria-expanded={found.length > 0}
        aria-controls="palette"
        aria-activedescendant={found[active] && `palette-${active}`}
        value={text}
        onKeyDown={onKeyDown}
        onInput={(event) => {
          setText(event.currentTarget.value);
          setActive(0);
        }}
      />
      <div id="palette" role="listbox" aria-label="Results" hidden={found.length === 0}>
        {found.map((d, i) => (
          // biome-ignore lint/a11y/useKeyWithClickEvents: the combobox handles the keyboard.
          <div
            key={i}
            id={`palette-${i}`}
            role="option"
            tabIndex={-1}
            aria-selected={i === active}
            onClick={() => choose(d)}
          >
            <Icon icon={d.icon} />
            <span class="grow">{d.label}</span>
            <span class="muted small">{d.kind}</span>
          </div>
        ))}
      </div>
      {found.length === 0 && (
        <p class="muted">{more.data && (searched || search.error) ? "Nothing matches." : "Searching…"}</p>
      )}
      <ErrorNotice error={failure?.reason} note="Some results are missing." />
    </Dialog>
  );
}

export const openPalette = (): Promise<void> => openDialog(<Palette />);
