// Shows one setting of a bucket, and edits it in a dialog.
import { Pencil } from "lucide";
import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { ApiError, isDenied, messageOf } from "../../lib/http";
import { refusalOf, useRefusal } from "../../lib/permissions";
import { type Query, useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { CodeBlock } from "../../ui/Command";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { Loaded } from "../../ui/States";
import { toast, undoAction } from "../../ui/Toast";
import { mayRead, type Setting } from "./documents";

/** A setting of one bucket, with the value that the user has seen. */
export interface Current<T> {
  bucket: string;
  setting: Setting<T>;
  value: T | undefined;
}

/** Loads a setting. Without the permission it fails with 403, and sends no request. */
export function useSetting<T>(bucket: string, setting: Setting<T>): Query<Current<T>> {
  return useQuery(
    async (signal) => {
      const refusal = await refusalOf(mayRead(setting, bucket));
      if (refusal) throw new ApiError(403, "AccessDenied", refusal);
      return { bucket, setting, value: await setting.load(bucket, signal) };
    },
    [bucket],
  );
}

interface EditProps<T> {
  current: Current<T>;
  title: string;
  /** Makes the new value from the form and the stored value. It throws if the form is not valid. */
  next: (stored: T | undefined) => T | undefined;
  /** Whether next keeps what the form does not show, and so what others have changed meanwhile. */
  partial?: boolean;
  submit?: string;
  danger?: boolean;
  confirm?: string;
  /** Offers Undo, which puts the earlier value back. */
  undoable?: boolean;
  wide?: boolean;
  impact?: ComponentChildren;
  /** Runs first, and throws if the form must not be saved yet. */
  check?: () => Promise<void>;
  children: ComponentChildren;
}

/** Reads the setting again before it saves. If somebody else has changed it, it shows their value first. */
export function EditDialog<T>({
  current: { bucket, setting, value },
  next,
  submit = "Save",
  partial,
  undoable,
  check,
  children,
  ...rest
}: EditProps<T>) {
  const seen = useRef(value);
  const [theirs, setTheirs] = useState<string>();
  const save = async () => {
    const wanted = next(seen.current);
    await check?.();
    const now = await setting.load(bucket);
    if (JSON.stringify(now) !== JSON.stringify(seen.current)) {
      seen.current = now;
      setTheirs(typeof now === "string" ? now : (JSON.stringify(now, null, 2) ?? "(removed)"));
      const effect = partial ? "apply your change to it" : "replace it";
      throw new Error(`Somebody else changed this setting to the value above. Submit again to ${effect}, or cancel.`);
    }
    await setting.save(bucket, wanted);
    const undo = async () => {
      if (JSON.stringify(await setting.load(bucket)) !== JSON.stringify(wanted))
        throw new Error("Nothing was undone, because the setting has changed again.");
      await setting.save(bucket, now);
    };
    toast("Saved", "good", undoable ? undoAction(undo, "Undone") : undefined);
  };
  return (
    <FormDialog {...rest} submit={submit} onSubmit={save} command={() => setting.command(bucket, next(seen.current))}>
      {children}
      {theirs && <CodeBlock text={theirs} />}
    </FormDialog>
  );
}

/** Replaces or removes one rule of a list that somebody else may have changed since it was shown. */
export function replaceRule<Rule>(rules: Rule[], old: Rule, ...replacement: Rule[]): Rule[] {
  const i = rules.findIndex((rule) => JSON.stringify(rule) === JSON.stringify(old));
  if (i < 0) throw new Error("Somebody else has changed or deleted this rule. Cancel, and look at the rules again.");
  return rules.toSpliced(i, 1, ...replacement);
}

interface RowProps<T> {
  bucket: string;
  setting: Setting<T>;
  title: string;
  about: string;
  summary: (value: T | undefined) => ComponentChildren;
  Edit: (props: { current: Current<T> }) => ComponentChildren;
}

/** A line in a list of settings: what it is for, its value, and a button that edits it. It is hidden without the permission to read it. */
export function SettingRow<T>({ bucket, setting, title, about, summary, Edit }: RowProps<T>) {
  const query = useSetting(bucket, setting);
  const current = query.data;
  if (useRefusal(mayRead(setting, bucket)) !== "" || isDenied(query.error)) return null;
  return (
    <Row title={title} about={about} value={<RowValue query={query}>{({ value }) => summary(value)}</RowValue>}>
      <Button
        icon={Pencil}
        label={`Edit ${title.toLowerCase()}`}
        disabled={!current}
        needs={{ action: setting.action, resource: bucket }}
        onClick={() => current && openDialog(<Edit current={current} />)}
      >
        Edit
      </Button>
    </Row>
  );
}

export function RowValue<T>({ query, children }: { query: Query<T>; children: (data: T) => ComponentChildren }) {
  if (isDenied(query.error)) return <span class="muted small">No permission: {messageOf(query.error)}</span>;
  return (
    <Loaded query={query} rows={1}>
      {children}
    </Loaded>
  );
}

export function Row(props: { title: string; about: string; value?: ComponentChildren; children: ComponentChildren }) {
  return (
    <div class="setting">
      <div>
        <h3>{props.title}</h3>
        <p class="hint">{props.about}</p>
      </div>
      <div class="setting-value">{props.value}</div>
      <div class="row wrap">{props.children}</div>
    </div>
  );
}

export const Off = ({ children = "Off" }: { children?: string }) => <span class="muted">{children}</span>;

interface NumberProps {
  label: string;
  hint?: string;
  min?: number;
  required?: boolean;
  value: number | undefined;
  onChange: (value: number | undefined) => void;
}

/** A whole number. An empty field is undefined. */
export function NumberField({ label, hint, min = 1, required, value, onChange }: NumberProps) {
  return (
    <Field label={label} hint={hint}>
      <Input
        type="number"
        min={min}
        required={required}
        value={String(value ?? "")}
        onChange={(v) => onChange(v ? Number(v) : undefined)}
      />
    </Field>
  );
}
