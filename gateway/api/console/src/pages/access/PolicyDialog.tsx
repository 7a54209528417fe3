// Writing a policy: with the builder or as JSON, with a tester, and without overwriting others' changes.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { attempt } from "../../lib/address";
import { CodeBlock } from "../../ui/Command";
import { FormDialog } from "../../ui/Dialog";
import { Field, Input, Segmented } from "../../ui/Field";
import { Notice } from "../../ui/States";
import { toast } from "../../ui/Toast";
import { Builder } from "./Builder";
import { checkedStatements, checkFolders, type Grant, grantsOf, newGrant, statementsFor } from "./grants";
import { nameError } from "./iam";
import { PolicyEditor } from "./PolicyEditor";
import { TestFold } from "./PolicyTester";
import { documentOf, indented, type PolicyKind } from "./policy";

/** A policy that is being written: the builder's grants, or JSON. */
export type Draft = Grant[] | string;

/** Throws if the builder's form is incomplete. */
export const textOf = (draft: Draft): string =>
  typeof draft === "string" ? draft.trim() : documentOf(checkedStatements(draft));

const preview = (draft: Draft): string => (typeof draft === "string" ? draft : documentOf(statementsFor(draft)));

export function DraftField({ value, onChange }: { value: Draft; onChange: (value: Draft) => void }) {
  const switchTo = (mode: string) => {
    const { error } = attempt(() => typeof value === "string" || checkFolders(value));
    if (error) return toast(error, "bad");
    const next = mode === "json" ? preview(value) : grantsOf(preview(value));
    if (next) onChange(next);
    else toast("The builder cannot show this policy, which has statements of its own. Edit it as JSON.", "info");
  };
  return (
    <div class="stack tight">
      <div>
        <Segmented
          label="Editor"
          value={typeof value === "string" ? "json" : "builder"}
          onChange={switchTo}
          options={[
            ["builder", "Builder"],
            ["json", "JSON"],
          ]}
        />
      </div>
      {typeof value === "string" ? (
        <PolicyEditor value={value} onChange={onChange} kind="identity" />
      ) : (
        <Builder value={value} onChange={onChange} />
      )}
    </div>
  );
}

export function NameField(props: { label?: string; value: string; onChange: (v: string) => void; hint?: string }) {
  return (
    <Field label={props.label ?? "Name"} hint={props.hint} error={nameError(props.value)}>
      <Input value={props.value} onChange={(name) => props.onChange(name.trim())} required />
    </Field>
  );
}

interface Props {
  title: string;
  kind?: Exclude<PolicyKind, "bucket">;
  /** The stored policy, and how to read it again. Without it, the dialog asks for a name. */
  stored?: { document: string; reload: () => Promise<string> };
  /** What a new policy starts with. */
  initial?: string;
  save: (document: string, name: string) => Promise<unknown>;
  command: (document: string, name: string) => string;
  children?: ComponentChildren;
}

export function PolicyDialog({ title, kind = "identity", stored, initial, save, command, children }: Props) {
  const start = stored?.document ?? initial;
  const [name, setName] = useState("");
  const [draft, setDraft] = useState<Draft>(start ? (grantsOf(start) ?? indented(start)) : [newGrant()]);
  const [theirs, setTheirs] = useState<string>();
  const onSubmit = async () => {
    const document = textOf(draft);
    const current = await stored?.reload();
    if (current !== (theirs ?? stored?.document)) {
      setTheirs(current);
      throw new Error("Nothing was saved. Review the other change, then save again to replace it.");
    }
    await save(document, name);
  };
  return (
    <FormDialog
      title={title}
      submit={stored ? "Save policy" : "Create policy"}
      done={stored ? "The policy was saved." : `The policy ${name} was created.`}
      wide
      command={() => command(textOf(draft), name)}
      onSubmit={onSubmit}
    >
      <div class="columns fields">
        {!stored && <NameField value={name} onChange={setName} />}
        {children}
      </div>
      {kind === "identity" ? (
        <DraftField value={draft} onChange={setDraft} />
      ) : (
        <PolicyEditor value={preview(draft)} onChange={setDraft} kind={kind} />
      )}
      <TestFold document={preview(draft)} kind={kind} />
      {theirs && (
        <Notice tone="warn" title="Somebody else changed this policy while you were editing it">
          <CodeBlock text={indented(theirs)} label="Copy their policy" />
        </Notice>
      )}
    </FormDialog>
  );
}
