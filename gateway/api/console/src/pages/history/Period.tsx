import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { FormDialog } from "../../ui/Dialog";
import { Choice, Field, Input, Select } from "../../ui/Field";
import { Notice } from "../../ui/States";
import { type PeriodUnit, periodText, periodUnits, splitPeriod } from "./state";

interface Props {
  /** Absent for the store's default. */
  bucket?: string;
  seconds: number;
  /** Whether the bucket has no period of its own. */
  inherited?: boolean;
  defaultSeconds?: number;
}

/** Sets the soft delete period of a bucket or of the store. */
export function EditPeriod({ bucket, seconds, inherited, defaultSeconds = 0 }: Props) {
  const [mode, setMode] = useState<"default" | "on" | "off">(inherited ? "default" : seconds ? "on" : "off");
  const initial = splitPeriod(seconds || 86400);
  const [amount, setAmount] = useState(String(initial[0]));
  const [unit, setUnit] = useState(initial[1]);
  const period = mode === "on" ? `${Number(amount)}${unit}` : mode;
  const next = { default: defaultSeconds, on: Number(amount) * periodUnits[unit][0], off: 0 }[mode];
  const shorter = next < seconds;
  return (
    <FormDialog
      title={bucket ? "Soft delete period" : "Default soft delete period"}
      submit="Save"
      done="Saved"
      danger={shorter}
      confirm={shorter ? (bucket ?? "erase") : undefined}
      onSubmit={() => op("undo/set", { bucket, period })}
      command={minikv(["undo", "set", ...(bucket ? [bucket] : []), period], { default: !bucket, yes: true })}
    >
      <Choice
        label="Deleted and overwritten objects"
        value={mode}
        onChange={setMode}
        options={[
          ...(bucket ? [["default", "Use the store's default", periodText(defaultSeconds)] as const] : []),
          ["on", "Keep them for a period"],
          ["off", "Do not keep them"],
        ]}
      />
      {mode === "on" && (
        <div class="columns fields">
          <Field label="Period" hint="At most 365 days.">
            <Input type="number" min={1} required value={amount} onChange={setAmount} />
          </Field>
          <Field label="Unit">
            <Select
              value={unit}
              onChange={setUnit}
              options={Object.entries(periodUnits).map(([u, [, word]]) => [u as PeriodUnit, `${word}s`])}
            />
          </Field>
        </div>
      )}
      {shorter && (
        <Notice tone="warn">
          {next ? `What has been kept for more than ${periodText(next)}` : "All that is kept"} is erased within seconds
          {!bucket && ", in all buckets without a period of their own"}. This cannot be undone.
        </Notice>
      )}
    </FormDialog>
  );
}
