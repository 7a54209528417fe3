// Small components that show one value.
import type { IconNode } from "lucide";
import { type ComponentChildren, Fragment } from "preact";
import { bytes, exactTime, plural, relativeTime, visible, type When } from "../lib/format";
import { CopyButton } from "./Button";
import { Icon } from "./Icon";
import { type Tone, toneIcons } from "./States";

export function Badge({ tone, icon, children }: { tone?: Tone; icon?: IconNode; children: ComponentChildren }) {
  return (
    <span class={`badge ${tone ?? ""}`}>
      {icon && <Icon icon={icon} size={12} />}
      {children}
    </span>
  );
}

/** A state, as a word and an icon. */
export function Status({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return (
    <span class={`status ${tone}`}>
      <Icon icon={toneIcons[tone]} size={14} />
      {children}
    </span>
  );
}

export const Size = ({ value }: { value: number }) => (
  <span class="nowrap" title={plural(value, "byte")}>
    {bytes(value)}
  </span>
);

export const Time = ({ value }: { value: When }) => (
  <time class="nowrap" dateTime={new Date(value).toISOString()} title={exactTime(value)}>
    {relativeTime(value)}
  </time>
);

/** A name on one line. If it is too long, its middle is cut. */
export function Name({ value }: { value: string }) {
  const shown = visible(value);
  const characters = [...shown];
  const cut = characters.length > 24 ? -10 : characters.length;
  return (
    <span class="name" title={shown}>
      <span>{characters.slice(0, cut).join("")}</span>
      <span>{characters.slice(cut).join("")}</span>
    </span>
  );
}

/** An identifier in monospace, with a button that copies it. */
export function Copyable({ value, label }: { value: string; label: string }) {
  return (
    <span class="copyable">
      <code>{visible(value)}</code>
      <CopyButton text={value} label={`Copy ${label}`} />
    </span>
  );
}

/** A bar for progress or usage. With warn, it changes colour when it is nearly full. */
export function Meter({ value, max, label, warn }: { value: number; max: number; label: string; warn?: boolean }) {
  const share = max > 0 ? Math.min(1, value / max) : 0;
  const tone = warn && share >= 0.8 ? (share >= 0.95 ? "bad" : "warn") : "";
  return <progress class={`meter ${tone}`} aria-label={label} value={share} max={1} />;
}

/** Labels and values. Rows that are false are omitted. */
export function Facts({ rows }: { rows: ([label: string, value: ComponentChildren] | false | undefined)[] }) {
  return (
    <dl class="facts">
      {rows.map(
        (row) =>
          row && (
            <Fragment key={row[0]}>
              <dt>{row[0]}</dt>
              <dd>{row[1]}</dd>
            </Fragment>
          ),
      )}
    </dl>
  );
}

/** A large number. Put several into <div class="stats">. */
export function Stat(props: {
  label: string;
  icon?: IconNode;
  value: ComponentChildren;
  children?: ComponentChildren;
}) {
  return (
    <div class="stat card">
      <div class="stat-label">
        {props.icon && <Icon icon={props.icon} size={14} />}
        {props.label}
      </div>
      <div class="stat-value">{props.value}</div>
      <div class="stack tight muted small">{props.children}</div>
    </div>
  );
}
