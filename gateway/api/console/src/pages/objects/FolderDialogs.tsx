// The dialogs that create a folder and measure one.

import { useState } from "preact/hooks";
import { attempt, isS3URI, parseNewFolder } from "../../lib/address";
import { bytes, count, plural, visible } from "../../lib/format";
import { s3 } from "../../lib/s3";
import { Button } from "../../ui/Button";
import { ShowCommand } from "../../ui/Command";
import { Dialog, FormDialog, useCloseDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { ErrorNotice, Notice } from "../../ui/States";
import { Stat } from "../../ui/Values";
import { Summary } from "./bulk/Summary";
import { objectsOf, type Selection } from "./bulk/selection";
import { findCommand, objectCommand } from "./commands";
import { useTotals } from "./find";
import { keyProblem } from "./keys";
import { hasStatus } from "./store";

export function NewFolderDialog({ bucket, folder }: { bucket: string; folder: string }) {
  const [name, setName] = useState("");
  const typed = attempt(() => parseNewFolder(bucket, name));
  const key = (isS3URI(name) ? "" : folder) + (typed.value ?? "");
  const create = async () => {
    if (!typed.value) throw new Error(typed.error ?? "Enter the name of the folder.");
    await s3({ method: "PUT", bucket, key, headers: { "If-None-Match": "*" } }).catch((error: unknown) => {
      throw hasStatus(error, 412) ? new Error(`The folder ${visible(key)} already exists.`) : error;
    });
  };
  const command = objectCommand("put-object", { bucket, key });
  return (
    <FormDialog title="New folder" submit="Create folder" done="Folder created" onSubmit={create} command={command}>
      <Field label="Name" error={typed.error ?? keyProblem(key)} hint={visible(`${bucket}/${key}`)}>
        <Input required value={name} onChange={setName} />
      </Field>
    </FormDialog>
  );
}

export function SizeDialog({ selection }: { selection: Selection }) {
  const close = useCloseDialog();
  const totals = useTotals(selection);
  const { state, finder } = totals;
  const footer = (
    <>
      {state !== "complete" && (
        <Button onClick={() => (state === "running" ? finder.stop() : finder.resume())}>
          {state === "running" ? "Stop" : "Continue"}
        </Button>
      )}
      <Button kind="primary" onClick={close}>
        Done
      </Button>
    </>
  );
  const { bucket, prefixes } = selection;
  const commands = () => [
    ...prefixes.map((prefix) => findCommand({ bucket, prefix, sum_only: true })),
    ...objectsOf(selection).map(({ key }) => objectCommand("head-object", { bucket, key }, { query: "ContentLength" })),
  ];
  return (
    <Dialog title="Size" footer={footer}>
      <Summary selection={selection} />
      <div class="stats">
        <Stat label="Size" value={bytes(totals.bytes)}>
          {plural(totals.bytes, "byte")}
        </Stat>
        <Stat label="Objects" value={count(totals.objects)}>
          Current versions only
        </Stat>
      </div>
      <div role="status" class="muted small">
        {state === "running" && "Counting…"}
        {state === "complete" && "All objects were counted, including those in subfolders."}
        {state === "stopped" && <Notice tone="warn">The count is incomplete.</Notice>}
      </div>
      <ErrorNotice error={totals.error} />
      <ShowCommand command={commands} />
    </Dialog>
  );
}
