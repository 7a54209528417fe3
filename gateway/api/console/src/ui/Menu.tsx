import { ChevronDown, Ellipsis, type IconNode, Terminal } from "lucide";
import type { ComponentChildren } from "preact";
import { useId, useRef, useState } from "preact/hooks";
import { type Permission, useRefusal } from "../lib/permissions";
import type { Commands } from "./Command";
import { showCommands } from "./Dialog";
import { Icon } from "./Icon";
import { toast } from "./Toast";

export interface MenuItem {
  label: string;
  icon?: IconNode;
  run: () => unknown;
  danger?: boolean;
  needs?: Permission;
  /** Disables the item, and explains why. */
  unavailable?: string;
  /** The equivalent command, for an item that opens no form. The menu lists these under "Show command". */
  command?: Commands;
}

function Item({ item, close }: { item: MenuItem; close: () => void }) {
  const reason = useRefusal(item.needs) || item.unavailable;
  const click = () => {
    close();
    return reason ? toast(reason, "info") : item.run();
  };
  return (
    <button
      type="button"
      role="menuitem"
      class={item.danger ? "bad" : undefined}
      aria-disabled={reason ? true : undefined}
      title={reason}
      onClick={click}
    >
      {item.icon && <Icon icon={item.icon} />}
      {item.label}
    </button>
  );
}

interface Props {
  /** The accessible name of a button that shows only an icon, such as "Actions for photos". */
  label?: string;
  icon?: IconNode;
  items: (MenuItem | false | undefined)[];
  class?: string;
  tabIndex?: number;
  /** The button's text. */
  children?: ComponentChildren;
}

export function Menu({ label, icon, items, children, tabIndex, class: name }: Props) {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const [open, setOpen] = useState(false);
  const shown = items.filter((item) => !!item);
  const commands = shown.flatMap(({ label, command }) => (command ? { label, command } : []));
  if (commands.length > 0) shown.push({ label: "Show command", icon: Terminal, run: () => showCommands(commands) });

  const close = () => {
    button.current?.focus();
    setOpen(false);
  };
  const place = (menu: HTMLElement | null) => {
    if (!menu?.isConnected || !button.current || menu.matches(":popover-open")) return;
    menu.showPopover();
    const at = button.current.getBoundingClientRect();
    const below = at.bottom + 4 + menu.offsetHeight < innerHeight;
    menu.style.left = `${Math.max(8, at.right - menu.offsetWidth)}px`;
    menu.style.top = `${Math.max(8, below ? at.bottom + 4 : at.top - 4 - menu.offsetHeight)}px`;
    menu.querySelector("button")?.focus();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    event.stopPropagation();
    const all = [...(event.currentTarget as HTMLElement).querySelectorAll("button")];
    const at = all.indexOf(document.activeElement as HTMLButtonElement);
    const to = { ArrowDown: (at + 1) % all.length, ArrowUp: at - 1, Home: 0, End: -1 }[event.key];
    if (to !== undefined) all.at(to)?.focus();
    if (event.key === "Escape" || event.key === "Tab") close();
    if (to !== undefined || event.key === "Escape") event.preventDefault();
  };
  return (
    <>
      <button
        type="button"
        ref={button}
        class={name ?? (children ? "button plain" : "button quiet square")}
        aria-label={label}
        aria-haspopup="menu"
        aria-expanded={open}
        tabIndex={tabIndex}
        popovertarget={open ? id : undefined}
        onClick={(event) => {
          event.stopPropagation();
          event.preventDefault();
          setOpen(!open);
        }}
      >
        {(icon || !children) && <Icon icon={icon ?? Ellipsis} />}
        {children}
        {children && <Icon icon={ChevronDown} class="muted" />}
      </button>
      {open && (
        <div
          id={id}
          class="menu"
          role="menu"
          popover="auto"
          ref={(menu) => queueMicrotask(() => place(menu))}
          onKeyDown={onKeyDown}
          onClick={(event) => event.stopPropagation()}
          onToggle={(event) => event.newState === "closed" && setOpen(false)}
        >
          {shown.map((item) => (
            <Item key={item.label} item={item} close={close} />
          ))}
        </div>
      )}
    </>
  );
}
