// The retention period and the legal hold of an object's version.

import { useState } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { exactTime, inputTime, relativeTime, type When, zoneName } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { s3, s3XML } from "../../../lib/s3";
import { text, toXML } from "../../../lib/xml";
import { FormDialog } from "../../../ui/Dialog";
import { Checkbox, Choice, Field, Input } from "../../../ui/Field";
import { Loaded, Notice } from "../../../ui/States";
import { BypassCheckbox, confirmation } from "../bulk/DeleteDialogs";
import { objectCommand } from "../commands";
import { nameOf } from "../keys";
import { bypassHeaders, hasCode, type ObjectRef, target } from "../store";
import { onObject, Section, useChangeCheck } from "./editing";

interface Retention {
  mode: string;
  until: string;
}

/** Returns undefined if the version has no such lock. */
function read(object: ObjectRef, subresource: string, signal?: AbortSignal): Promise<Element | undefined> {
  return s3XML({ ...target(object, subresource), signal }).catch((error: unknown) => {
    if (hasCode(error, "NoSuchObjectLockConfiguration", "InvalidRequest")) return undefined;
    throw error;
  });
}

async function getRetention(object: ObjectRef, signal?: AbortSignal): Promise<Retention> {
  const retention = await read(object, "retention", signal);
  return { mode: text(retention, "Mode"), until: text(retention, "RetainUntilDate") };
}

function describe({ mode, until }: Retention): string {
  return mode
    ? `${mode === "COMPLIANCE" ? "Compliance" : "Governance"} mode until ${exactTime(until)}`
    : "No retention";
}

export function Lock({ object, bucket }: { object: ObjectRef; bucket?: Bucket }) {
  if (bucket?.ObjectLock !== false) return <Locks object={object} />;
  return (
    <Section title="Retention and legal hold">
      <p class="muted">These need object lock, which is off for this bucket.</p>
    </Section>
  );
}

function Locks({ object }: { object: ObjectRef }) {
  const retention = useQuery((signal) => getRetention(object, signal), [object]);
  const hold = useQuery(async (signal) => text(await read(object, "legal-hold", signal), "Status") === "ON", [object]);
  return (
    <>
      <Section
        title="Retention"
        editor={retention.data && <RetentionDialog object={object} initial={retention.data} />}
        needs={onObject("s3:PutObjectRetention", object)}
      >
        <Loaded query={retention} rows={1}>
          {(data) =>
            data.mode ? <p>{`${describe(data)} (${relativeTime(data.until)})`}</p> : <p class="muted">No retention.</p>
          }
        </Loaded>
      </Section>
      <Section
        title="Legal hold"
        editor={hold.data !== undefined && <HoldDialog object={object} initial={hold.data} />}
        needs={onObject("s3:PutObjectLegalHold", object)}
      >
        <Loaded query={hold} rows={1}>
          {(on) => (on ? <p>On: this version cannot be deleted.</p> : <p class="muted">Off.</p>)}
        </Loaded>
      </Section>
    </>
  );
}

const localTime = (when: When) => inputTime(when).slice(0, 16);

function RetentionDialog({ object, initial }: { object: ObjectRef; initial: Retention }) {
  const active = initial.mode !== "" && Date.parse(initial.until) > Date.now();
  const [mode, setMode] = useState(initial.mode || "GOVERNANCE");
  const [until, setUntil] = useState(localTime(active ? initial.until : Date.now() + 86_400_000));
  const [bypass, setBypass] = useState(false);
  const check = useChangeCheck(describe(initial));
  const retention = () => {
    if (!mode) return {};
    // The input has no seconds, and losing them would shorten the period.
    const date = active && until === localTime(initial.until) ? initial.until : new Date(until).toISOString();
    return { Mode: mode, RetainUntilDate: date };
  };
  const save = async () => {
    check(describe(await getRetention(object)));
    await s3({
      method: "PUT",
      ...target(object, "retention"),
      headers: bypassHeaders(bypass),
      body: toXML("Retention", retention()),
    });
  };
  return (
    <FormDialog
      title="Edit retention"
      submit="Save"
      done="Retention saved"
      confirm={mode === "COMPLIANCE" ? confirmation(nameOf(object.key), object.bucket) : undefined}
      onSubmit={save}
      command={() =>
        objectCommand("put-object-retention", object, { retention: retention(), "bypass-governance-retention": bypass })
      }
    >
      <Choice
        label="Mode"
        value={mode}
        onChange={setMode}
        disabled={active && initial.mode === "COMPLIANCE"}
        options={[
          ["", "None"],
          [
            "GOVERNANCE",
            "Governance",
            "Users with a special permission can still delete this version or shorten the period.",
          ],
          ["COMPLIANCE", "Compliance", "Nobody can delete this version or shorten the period, not even root."],
        ]}
      />
      {mode && (
        <Field label="Retain until" hint={`In your time zone, ${zoneName(Date.parse(until) || undefined)}`}>
          <Input type="datetime-local" required min={localTime(Date.now())} value={until} onChange={setUntil} />
        </Field>
      )}
      {active && initial.mode === "GOVERNANCE" && <BypassCheckbox value={bypass} onChange={setBypass} />}
      {mode === "COMPLIANCE" && <Notice tone="warn">This cannot be undone before that time.</Notice>}
    </FormDialog>
  );
}

function HoldDialog({ object, initial }: { object: ObjectRef; initial: boolean }) {
  const [on, setOn] = useState(initial);
  const hold = { Status: on ? "ON" : "OFF" };
  return (
    <FormDialog
      title="Edit legal hold"
      submit="Save"
      done={on ? "Legal hold is on" : "Legal hold is off"}
      onSubmit={() => s3({ method: "PUT", ...target(object, "legal-hold"), body: toXML("LegalHold", hold) })}
      command={objectCommand("put-object-legal-hold", object, { "legal-hold": hold })}
    >
      <Checkbox
        label="Hold this version"
        hint="It cannot be deleted until the hold is removed."
        value={on}
        onChange={setOn}
      />
    </FormDialog>
  );
}
