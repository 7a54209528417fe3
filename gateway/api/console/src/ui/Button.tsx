import { Check, Copy, type IconNode, LoaderCircle } from "lucide";
import type { ButtonHTMLAttributes, ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { copyText } from "../lib/clipboard";
import { type Permission, useRefusal } from "../lib/permissions";
import { Icon } from "./Icon";
import { announce, toast, toastError } from "./Toast";

type Kind = "primary" | "danger" | "quiet" | "plain";

interface Props extends Omit<ButtonHTMLAttributes<HTMLButtonElement>, "icon" | "onClick"> {
  kind?: Kind;
  icon?: IconNode;
  /** The name of a button that shows only its icon. */
  label?: string;
  busy?: boolean;
  /** Without this permission the button is disabled, and explains why. */
  needs?: Permission;
  /** Disables the button for another reason, which it explains. */
  unavailable?: string;
  onClick?: (event: MouseEvent) => unknown;
}

export function Button({ kind = "plain", icon, label, busy, needs, unavailable, onClick, children, ...rest }: Props) {
  const reason = useRefusal(needs) || unavailable;
  const click = (event: MouseEvent) => {
    if (!reason && !busy) return onClick?.(event);
    event.preventDefault();
    if (reason) toast(reason, "info");
  };
  return (
    <button
      type="button"
      aria-label={label}
      {...rest}
      class={`button ${kind} ${children ? "" : "square"} ${rest.class ?? ""}`}
      title={reason || label}
      aria-disabled={reason || busy ? true : undefined}
      onClick={click}
    >
      {busy ? <Icon icon={LoaderCircle} class="spin" /> : icon && <Icon icon={icon} />}
      {children}
    </button>
  );
}

export function LinkButton(props: { href: string; kind?: Kind; icon?: IconNode; children: ComponentChildren }) {
  return (
    <a class={`button ${props.kind ?? "plain"}`} href={props.href}>
      {props.icon && <Icon icon={props.icon} />}
      {props.children}
    </a>
  );
}

export function CopyButton(props: { text: string; label?: string; kind?: Kind; children?: string }) {
  const { text, label = "Copy", kind = "plain", children } = props;
  const [copied, setCopied] = useState(false);
  const copy = () =>
    copyText(text).then(() => {
      announce("Copied");
      setCopied(true);
      setTimeout(() => setCopied(false), 1500);
    }, toastError);
  return (
    <Button
      kind={children ? kind : "quiet"}
      icon={copied ? Check : Copy}
      label={children ? undefined : label}
      onClick={copy}
    >
      {children}
    </Button>
  );
}
