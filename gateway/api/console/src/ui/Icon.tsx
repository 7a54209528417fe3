import type { IconNode } from "lucide";
import { h } from "preact";

/** A decorative icon of the package lucide. */
export function Icon({ icon, size = 16, class: name = "" }: { icon: IconNode; size?: number; class?: string }) {
  return (
    <svg class={`icon ${name}`} width={size} height={size} viewBox="0 0 24 24" aria-hidden="true">
      {icon.map(([tag, attributes]) => h(tag, attributes))}
    </svg>
  );
}
