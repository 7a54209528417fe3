// The layout of a page: heading, tabs, cards and the drawer for details.
import { signal } from "@preact/signals";
import { Terminal, X } from "lucide";
import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef } from "preact/hooks";
import { Button } from "./Button";
import type { Commands } from "./Command";
import { showCommands } from "./Dialog";

export interface Crumb {
  label: string;
  href?: string;
}

/** The path in the top bar. */
export const crumbs = signal<Crumb[]>([]);

interface PageProps {
  title: string;
  /** The pages above this one, for the top bar. */
  parents?: Crumb[];
  badges?: ComponentChildren;
  description?: ComponentChildren;
  actions?: ComponentChildren;
  /** The command that prints what the page shows. */
  command?: Commands;
  /** Makes the page exactly as high as the window, for a list that scrolls by itself. */
  fill?: boolean;
  children: ComponentChildren;
}

export function Page({ title, parents = [], badges, description, actions, command, fill, children }: PageProps) {
  const heading = useRef<HTMLHeadingElement>(null);
  useLayoutEffect(() => {
    document.title = `${title} · minikv`;
    crumbs.value = [...parents, { label: title }];
  }, [title, JSON.stringify(parents)]);
  useEffect(() => {
    if (!document.activeElement?.closest("dialog, .drawer, .page")) heading.current?.focus({ preventScroll: true });
  }, [title]);
  return (
    <div class={fill ? "page fill" : "page"}>
      <header class="page-head">
        <div class="page-title">
          <div class="row wrap">
            <h1 ref={heading} tabIndex={-1}>
              {title}
            </h1>
            {badges}
          </div>
          {description && <p class="muted">{description}</p>}
        </div>
        <div class="row wrap">
          {command && (
            <Button
              kind="quiet"
              class="page-command"
              icon={Terminal}
              label="Show command"
              onClick={() => showCommands([{ label: title, command }])}
            />
          )}
          {actions}
        </div>
      </header>
      {children}
    </div>
  );
}

export interface Tab {
  label: string;
  href: string;
  current: boolean;
  count?: number;
}

/** Tabs are links, so the URL holds the current one. */
export function Tabs({ label, tabs }: { label: string; tabs: Tab[] }) {
  const ref = useRef<HTMLElement>(null);
  // On a phone the tabs scroll sideways, and the current one must be among those in view.
  useLayoutEffect(() => {
    const [nav, current] = [ref.current, ref.current?.querySelector<HTMLElement>("[aria-current]")];
    if (nav && current) nav.scrollLeft = current.offsetLeft + (current.offsetWidth - nav.clientWidth) / 2;
  }, [tabs.length, tabs.findIndex((tab) => tab.current)]);
  return (
    <nav ref={ref} class="tabs" aria-label={label}>
      {tabs.map((tab) => (
        <a key={tab.label} href={tab.href} aria-current={tab.current ? "page" : undefined}>
          {tab.label}
          {tab.count !== undefined && <span class="tab-count">{tab.count}</span>}
        </a>
      ))}
    </nav>
  );
}

interface CardProps {
  title?: string;
  description?: ComponentChildren;
  actions?: ComponentChildren;
  /** Removes the padding, for a table. */
  flush?: boolean;
  children: ComponentChildren;
}

export function Card({ title, description, actions, flush, children }: CardProps) {
  const id = useId();
  return (
    <section class="card" aria-labelledby={title && id}>
      {(title || actions) && (
        <header>
          <div>
            {title && <h2 id={id}>{title}</h2>}
            {description && <p class="muted small">{description}</p>}
          </div>
          {actions && <div class="row wrap">{actions}</div>}
        </header>
      )}
      <div class={flush ? "card-body flush" : "card-body stack"}>{children}</div>
    </section>
  );
}

interface DrawerProps {
  title: string;
  subtitle?: ComponentChildren;
  actions?: ComponentChildren;
  onClose: () => void;
  children: ComponentChildren;
}

/** Details beside a list. Escape closes it, and the focus returns to where it was. */
export function Drawer({ title, subtitle, actions, onClose, children }: DrawerProps) {
  const id = useId();
  const heading = useRef<HTMLHeadingElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement;
    heading.current?.focus({ preventScroll: true });
    return () => queueMicrotask(() => opener instanceof HTMLElement && opener.focus());
  }, []);
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.key === "Escape" && !document.querySelector("dialog[open]")) onClose();
    };
    document.addEventListener("keydown", onKey);
    return () => document.removeEventListener("keydown", onKey);
  }, [onClose]);
  return (
    <aside class="drawer" aria-labelledby={id}>
      <header>
        <div>
          <h2 id={id} ref={heading} tabIndex={-1}>
            {title}
          </h2>
          {subtitle && <p class="muted small">{subtitle}</p>}
        </div>
        {actions}
        <Button kind="quiet" icon={X} label="Close details" onClick={onClose} />
      </header>
      <div class="drawer-body stack">{children}</div>
    </aside>
  );
}
