// What the sections of the details and their forms have in common.

import { Pencil } from "lucide";
import type { ComponentChildren, VNode } from "preact";
import { useRef } from "preact/hooks";
import { visible } from "../../../lib/format";
import type { Permission } from "../../../lib/permissions";
import { Button } from "../../../ui/Button";
import { openDialog } from "../../../ui/Dialog";
import type { Pair } from "../../../ui/Field";
import { Facts } from "../../../ui/Values";
import type { ObjectRef } from "../store";

export const onObject = (action: string, { bucket, key }: ObjectRef): Permission => ({
  action,
  resource: `${bucket}/${key}`,
});

interface SectionProps {
  title: string;
  /** The dialog that changes the section, and what the user needs for that. */
  editor?: VNode | false;
  needs?: Permission;
  children: ComponentChildren;
}

export function Section({ title, editor, needs, children }: SectionProps) {
  return (
    <section class="object-section stack tight">
      <div class="row">
        <h3 class="grow">{title}</h3>
        {editor && (
          <Button
            kind="quiet"
            icon={Pencil}
            label={`Edit ${title.toLowerCase()}`}
            needs={needs}
            onClick={() => openDialog(editor)}
          >
            Edit
          </Button>
        )}
      </div>
      {children}
    </section>
  );
}

export function PairList({ pairs, none }: { pairs: Pair[]; none: string }) {
  if (pairs.length === 0) return <p class="muted">{none}</p>;
  return <Facts rows={pairs.map(([name, value]) => [visible(name), visible(value)])} />;
}

export const describePairs = (pairs: Pair[]): string =>
  pairs.map(([name, value]) => `${name}: ${value}`).join("; ") || "nothing";

/**
 * Returns a check for a form to run before it saves, with a description of what is stored at that
 * moment. It throws once if that is no longer what the form began with.
 */
export function useChangeCheck(initial: string): (current: string) => void {
  const seen = useRef(initial);
  return (current) => {
    if (current === seen.current) return;
    seen.current = current;
    throw new Error(`Somebody else changed this in the meantime, to: ${visible(current)}. Save again to replace it.`);
  };
}
