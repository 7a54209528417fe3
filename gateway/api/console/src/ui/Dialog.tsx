// Modal dialogs. They live outside the page, so they survive its reloads.
import { signal } from "@preact/signals";
import { X } from "lucide";
import { type ComponentChildren, createContext, Fragment, type VNode } from "preact";
import { useContext, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { visible } from "../lib/format";
import { Button } from "./Button";
import { CommandBlock, type Commands, ShowCommand } from "./Command";
import { Field, Input } from "./Field";
import { type Submit, useSubmit } from "./Form";
import { ErrorNotice } from "./States";

const open = signal<{ id: number; dialog: VNode; close: () => void }[]>([]);
const Close = createContext(() => {});
let lastID = 0;

/** Shows a component that renders a Dialog or a FormDialog. The promise resolves when it closes. */
export function openDialog(dialog: VNode): Promise<void> {
  return new Promise((resolve) => {
    const id = ++lastID;
    const close = () => {
      open.value = open.value.filter((entry) => entry.id !== id);
      resolve();
    };
    open.value = [...open.value, { id, dialog, close }];
  });
}

/** Returns the function that closes the surrounding dialog. */
export const useCloseDialog = (): (() => void) => useContext(Close);

export function Dialogs() {
  return (
    <>
      {open.value.map(({ id, dialog, close }) => (
        <Fragment key={id}>
          <Close.Provider value={close}>{dialog}</Close.Provider>
        </Fragment>
      ))}
    </>
  );
}

interface DialogProps {
  title: string;
  wide?: boolean;
  /** Prevents closing, for example while a request is running. */
  locked?: boolean;
  /** A selector for the element that gets the focus, if not the first field or the main button. */
  focus?: string;
  class?: string;
  /** Stays visible above the buttons while the body scrolls. */
  impact?: ComponentChildren;
  footer?: ComponentChildren;
  onSubmit?: (event: Event) => void;
  onInput?: () => void;
  children: ComponentChildren;
}

export function Dialog(props: DialogProps) {
  const { title, wide, locked, focus, impact, footer, onSubmit, onInput, children, class: name = "" } = props;
  const close = useCloseDialog();
  const ref = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const [dialog, opener] = [ref.current, document.activeElement];
    dialog?.showModal();
    const first = ".dialog-body :is(input, select, textarea):enabled, footer .primary";
    (dialog?.querySelector<HTMLElement>(focus ?? first) ?? dialog?.querySelector<HTMLElement>(first))?.focus();
    return () => {
      dialog?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  const typed = useRef(false);
  const noteTyping = ({ target }: Event) => {
    typed.current ||= !!onSubmit && !(target as Element).matches("select, [type=checkbox], [type=radio]");
  };
  // A browser can close the dialog although its cancel event was prevented, as for a second Escape.
  const onClose = () => {
    if (!ref.current?.isConnected) return;
    if (locked || (typed.current && !confirm("Discard what you have typed?"))) ref.current.showModal();
    else close();
  };
  const Content = onSubmit ? "form" : "div";
  return (
    <dialog
      ref={ref}
      class={`dialog ${wide ? "wide" : ""} ${name}`}
      aria-labelledby={id}
      onCancel={(event) => event.target === ref.current && locked && event.preventDefault()}
      onClose={onClose}
      onInput={noteTyping}
    >
      <Content class="dialog-content" onSubmit={onSubmit} onInput={onInput}>
        <header>
          <h2 id={id}>{title}</h2>
          {!locked && <Button kind="quiet" icon={X} label="Close" onClick={close} />}
        </header>
        <div class="dialog-body stack">{children}</div>
        {impact}
        {footer && <footer>{footer}</footer>}
      </Content>
    </dialog>
  );
}

interface FormDialogProps extends Submit {
  title: string;
  /** The label of the submit button. */
  submit: string;
  command: Commands;
  wide?: boolean;
  danger?: boolean;
  /** For what cannot be undone: the name that the user must type. */
  confirm?: string;
  /** An Impact, for a change that exposes or deletes data. */
  impact?: ComponentChildren;
  children: ComponentChildren;
}

const reveal = (element: HTMLElement | null) => void element?.scrollIntoView({ block: "nearest" });

/** A form in a dialog. It stays open, with the error, if onSubmit throws. */
export function FormDialog({
  title,
  submit,
  command,
  wide,
  danger,
  confirm,
  impact,
  children,
  ...action
}: FormDialogProps) {
  const close = useCloseDialog();
  const [typed, setTyped] = useState("");
  const form = useSubmit(action, close);
  const unconfirmed = confirm !== undefined && typed !== visible(confirm);
  return (
    <Dialog
      title={title}
      wide={wide}
      impact={impact}
      locked={form.busy}
      onInput={form.edited}
      onSubmit={(event) => (unconfirmed ? event.preventDefault() : form.submit(event))}
      footer={
        <>
          <Button onClick={close} disabled={form.busy}>
            Cancel
          </Button>
          <Button type="submit" kind={danger ? "danger" : "primary"} busy={form.busy} disabled={unconfirmed}>
            {submit}
          </Button>
        </>
      }
    >
      {children}
      {confirm !== undefined && (
        <Field label={`Type ${visible(confirm)} to confirm`}>
          <Input value={typed} onChange={setTyped} mono />
        </Field>
      )}
      {form.error !== undefined && (
        <div ref={reveal}>
          <ErrorNotice error={form.error} />
        </div>
      )}
      <ShowCommand command={command} />
    </Dialog>
  );
}

/** Shows the commands of several actions, by their names. */
export function showCommands(commands: { label: string; command: Commands }[]): void {
  openDialog(
    <Dialog title={commands.length > 1 ? "Equivalent commands" : "Equivalent command"} wide>
      {commands.map(({ label, command }) => (
        <div class="stack tight" key={label}>
          <h3>{label}</h3>
          <CommandBlock command={command} />
        </div>
      ))}
      <p class="muted small">
        minikv reads your credentials from MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY, and aws from AWS_ACCESS_KEY_ID and
        AWS_SECRET_ACCESS_KEY.
      </p>
    </Dialog>,
  );
}
