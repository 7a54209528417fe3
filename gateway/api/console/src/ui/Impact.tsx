import type { ComponentChildren } from "preact";
import { Icon } from "./Icon";
import { type Tone, toneIcons } from "./States";

interface Props {
  tone: Tone;
  /** The label of a checkbox without which the form is not submitted. A new label clears it. */
  accept?: string | false;
  children: ComponentChildren;
}

/** What saving a dialog exposes or deletes. */
export function Impact({ tone, accept, children }: Props) {
  return (
    <section class={`notice impact ${tone}`} aria-label="Effect of this change">
      <Icon icon={toneIcons[tone]} />
      <div class="notice-text">
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
        <div class="impact-text" role="status" tabIndex={0}>
          {children}
        </div>
        {accept && (
          <label class="check" key={accept}>
            <input type="checkbox" required />
            {accept}
          </label>
        )}
      </div>
    </section>
  );
}
