import { CalendarClock, Plus, X } from "lucide";
import { useState } from "preact/hooks";
import { attempt, parseKey } from "../../lib/address";
import { bytes, exactBytes, exactTime, parseBytes, plural, visible } from "../../lib/format";
import { Button } from "../../ui/Button";
import { Checkbox, Field, Input, type Pair, Pairs, Select } from "../../ui/Field";
import { Impact } from "../../ui/Impact";
import { Badge } from "../../ui/Values";
import { type Paths, useTableWarning } from "../tables/warning";
import { Affected } from "./Affected";
import {
  type Lifecycle as Configuration,
  filterOf,
  type LifecycleRule,
  lifecycle,
  type RuleFilter,
  toFilter,
} from "./documents";
import { EditDialog, NumberField } from "./Editor";
import { type RuleProps, Rules } from "./Rules";
import { SettingsTab } from "./SettingsTab";

function scopeInWords(f: RuleFilter): string {
  const conditions = [
    f.Prefix && `whose keys start with “${f.Prefix}”`,
    ...(f.Tags ?? []).map((t) => `with the tag ${t.Key}=${t.Value}`),
    f.ObjectSizeGreaterThan !== undefined && `larger than ${bytes(f.ObjectSizeGreaterThan)}`,
    f.ObjectSizeLessThan !== undefined && `smaller than ${bytes(f.ObjectSizeLessThan)}`,
  ].filter(Boolean);
  return visible(conditions.length > 0 ? `For objects ${conditions.join(", ")}:` : "For all objects in the bucket:");
}

function actionsInWords(rule: LifecycleRule): string[] {
  const { Expiration: current, NoncurrentVersionExpiration: old, AbortIncompleteMultipartUpload: abort } = rule;
  const days = (n = 0) => plural(n, "day");
  const when = (t: { Days?: number; Date?: string }) =>
    t.Date ? `from ${exactTime(t.Date)}` : `${days(t.Days)} after they were written`;
  const spared = old?.NewerNoncurrentVersions ? `, except for the newest ${old.NewerNoncurrentVersions}` : "";
  return [
    ...(rule.Transitions ?? []).map((t) => `Label them ${t.StorageClass} ${when(t)}.`),
    (current?.Days || current?.Date) && `Delete them ${when(current)}.`,
    ...(rule.NoncurrentVersionTransitions ?? []).map(
      (t) => `Label earlier versions ${t.StorageClass} ${days(t.NoncurrentDays)} after they were replaced.`,
    ),
    old && `Delete earlier versions ${days(old.NoncurrentDays)} after they were replaced${spared}.`,
    current?.ExpiredObjectDeleteMarker && "Remove delete markers that have no versions left.",
    abort && `Abort multipart uploads that are incomplete after ${days(abort.DaysAfterInitiation)}.`,
  ].filter((line) => typeof line === "string" && line !== "") as string[];
}

function InWords({ rule }: { rule: LifecycleRule }) {
  return (
    <>
      <p class="muted">{scopeInWords(filterOf(rule))}</p>
      <ul>
        {actionsInWords(rule).map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    </>
  );
}

function RuleImpact({ bucket, rule }: { bucket: string; rule: LifecycleRule }) {
  const [now] = useState(Date.now);
  if (rule.Status !== "Enabled") return null;
  const { Prefix: prefix = "", Tags, ObjectSizeGreaterThan: above, ObjectSizeLessThan: below } = filterOf(rule);
  const { Days, Date: date } = rule.Expiration ?? {};
  const deletes = Days || date ? "objects" : rule.NoncurrentVersionExpiration && "earlier versions";
  const everywhere = deletes && !prefix && !Tags;
  const scope = { bucket, prefix, min_size: above === undefined ? undefined : above + 1, max_size: below && below - 1 };
  const tags = Tags ? ", if they have the tags" : "";
  const due = Days && new Date(Math.max(1000, now - Days * 86400_000)).toISOString();
  return (
    <Impact
      tone={everywhere ? "bad" : deletes ? "warn" : "info"}
      accept={everywhere && `Delete ${deletes} throughout the bucket`}
    >
      <strong>This rule also applies to existing objects</strong>
      <InWords rule={rule} />
      {deletes === "objects" && <Affected label={`Covered${tags}`} {...scope} />}
      {due && <Affected label={`Already old enough${tags}`} {...scope} modified_before={due} />}
    </Impact>
  );
}

/** Rules with tags do not count, because Iceberg's clients tag the files that they want to have expired. */
function expiredPaths(rule?: LifecycleRule): Paths | undefined {
  if (rule?.Status !== "Enabled" || !(rule.Expiration?.Days || rule.Expiration?.Date)) return undefined;
  const { Prefix = "", Tags } = filterOf(rule);
  return Tags ? undefined : { keys: [], prefixes: [Prefix] };
}

const classes = ["STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR"].map((name) => [name, name] as const);

interface Transition {
  StorageClass: string;
  Days?: number;
  NoncurrentDays?: number;
  Date?: string;
}

function Transitions(props: {
  field: "Days" | "NoncurrentDays";
  value?: Transition[];
  onChange: (value?: Transition[]) => void;
}) {
  const { field, value = [] } = props;
  const set = (next: Transition[]) => props.onChange(next.length > 0 ? next : undefined);
  return (
    <>
      {value.map((t, i) => (
        <div class="row transition" key={i}>
          <Field label="Change the storage class to">
            <Select
              value={t.StorageClass}
              options={classes}
              onChange={(StorageClass) => set(value.with(i, { ...t, StorageClass }))}
            />
          </Field>
          <NumberField
            label="After days"
            min={0}
            required={!t.Date}
            hint={t.Date && `Otherwise on ${t.Date.slice(0, 10)}`}
            value={t[field]}
            onChange={(n) => set(value.with(i, { ...t, Date: undefined, [field]: n }))}
          />
          <Button kind="quiet" icon={X} label="Remove transition" onClick={() => set(value.toSpliced(i, 1))} />
        </div>
      ))}
      <div>
        <Button kind="quiet" icon={Plus} onClick={() => set([...value, { StorageClass: "STANDARD_IA", [field]: 30 }])}>
          Add a storage class transition
        </Button>
      </div>
    </>
  );
}

function EditRule({ current, rule: before, withRule }: RuleProps<Configuration, LifecycleRule>) {
  const [rule, setRule] = useState<LifecycleRule>(before ?? { Status: "Enabled" });
  const filter = filterOf(rule);
  const size = (n?: number) => (n === undefined ? "" : exactBytes(n));
  const [prefix, setPrefix] = useState(filter.Prefix ?? "");
  const [tags, setTags] = useState<Pair[]>(filter.Tags?.map((t) => [t.Key, t.Value]) ?? []);
  const [larger, setLarger] = useState(size(filter.ObjectSizeGreaterThan));
  const [smaller, setSmaller] = useState(size(filter.ObjectSizeLessThan));
  const set = (change: Partial<LifecycleRule>) => setRule({ ...rule, ...change });
  const { Expiration: expiration, NoncurrentVersionExpiration: old } = rule;

  const edited = (): LifecycleRule => {
    if (actionsInWords(rule).length === 0) throw new Error("Choose at least one action for the rule.");
    const Filter = toFilter({
      Prefix: parseKey(current.bucket, prefix) || undefined,
      Tags: tags.map(([Key, Value]) => ({ Key, Value })),
      ObjectSizeGreaterThan: larger.trim() ? parseBytes(larger) : undefined,
      ObjectSizeLessThan: smaller.trim() ? parseBytes(smaller) : undefined,
    });
    return { ...rule, ID: rule.ID || undefined, Prefix: undefined, Filter };
  };
  const draft = attempt(edited).value;
  const tables = useTableWarning(current.bucket, expiredPaths(draft));
  return (
    <EditDialog
      title={before ? "Edit lifecycle rule" : "Add lifecycle rule"}
      wide
      impact={
        <>
          {draft && <RuleImpact bucket={current.bucket} rule={draft} />}
          {tables.impact}
        </>
      }
      check={tables.confirmed}
      current={current}
      partial
      next={(stored) => withRule(edited(), stored)}
    >
      <div class="columns fields">
        <Field label="Rule name">
          <Input value={rule.ID ?? ""} onChange={(ID) => set({ ID })} required={!before} />
        </Field>
        <Field label="State">
          <Select
            value={rule.Status}
            onChange={(Status) => set({ Status })}
            options={[
              ["Enabled", "Enabled"],
              ["Disabled", "Disabled"],
            ]}
          />
        </Field>
      </div>
      <fieldset class="group stack">
        <legend>Which objects</legend>
        <div class="columns fields">
          <Field label="Keys that start with">
            <Input value={prefix} onChange={setPrefix} placeholder="All keys" />
          </Field>
          <Field label="Larger than">
            <Input value={larger} onChange={setLarger} placeholder="Any size" />
          </Field>
          <Field label="Smaller than">
            <Input value={smaller} onChange={setSmaller} placeholder="Any size" />
          </Field>
        </div>
        <Pairs noun="tag" value={tags} onChange={setTags} />
      </fieldset>
      <fieldset class="group stack">
        <legend>Current versions</legend>
        <div class="columns fields">
          <NumberField
            label="Delete after days"
            value={expiration?.Days}
            onChange={(Days) => set({ Expiration: Days ? { Days } : undefined })}
          />
          <Field label="Or delete on a date (UTC)">
            <Input
              type="date"
              max="9999-12-31"
              value={expiration?.Date?.slice(0, 10) ?? ""}
              onChange={(day) => set({ Expiration: day ? { Date: `${day}T00:00:00Z` } : undefined })}
            />
          </Field>
        </div>
        <Transitions field="Days" value={rule.Transitions} onChange={(Transitions) => set({ Transitions })} />
      </fieldset>
      <fieldset class="group stack">
        <legend>Earlier versions</legend>
        <div class="columns fields">
          <NumberField
            label="Delete after days (since replaced)"
            value={old?.NoncurrentDays}
            onChange={(NoncurrentDays) =>
              set({ NoncurrentVersionExpiration: NoncurrentDays ? { ...old, NoncurrentDays } : undefined })
            }
          />
          {old && (
            <NumberField
              label="But keep the newest"
              value={old.NewerNoncurrentVersions}
              onChange={(NewerNoncurrentVersions) =>
                set({ NoncurrentVersionExpiration: { ...old, NewerNoncurrentVersions } })
              }
            />
          )}
        </div>
        <Transitions
          field="NoncurrentDays"
          value={rule.NoncurrentVersionTransitions}
          onChange={(NoncurrentVersionTransitions) => set({ NoncurrentVersionTransitions })}
        />
      </fieldset>
      <fieldset class="group stack">
        <legend>Cleanup</legend>
        <NumberField
          label="Abort incomplete uploads after days"
          value={rule.AbortIncompleteMultipartUpload?.DaysAfterInitiation}
          onChange={(DaysAfterInitiation) =>
            set({ AbortIncompleteMultipartUpload: DaysAfterInitiation ? { DaysAfterInitiation } : undefined })
          }
        />
        <Checkbox
          label="Remove delete markers that have no versions left"
          hint="S3 does not allow this in a rule that deletes current versions."
          disabled={!!(expiration?.Days || expiration?.Date)}
          value={!!expiration?.ExpiredObjectDeleteMarker}
          onChange={(on) => set({ Expiration: on ? { ExpiredObjectDeleteMarker: true } : undefined })}
        />
      </fieldset>
    </EditDialog>
  );
}

export function Lifecycle({ name }: { name: string }) {
  return (
    <SettingsTab name={name}>
      <Rules<Configuration, LifecycleRule>
        bucket={name}
        setting={lifecycle}
        title="Lifecycle rules"
        about={`The store applies them once a day. The next run starts on ${exactTime(new Date().setUTCHours(24, 0, 0, 0))}.`}
        icon={CalendarClock}
        without="Objects and their versions are kept until somebody deletes them."
        rulesOf={(value) => value?.Rules ?? []}
        withRules={(rules, value) => (rules.length > 0 ? { ...value, Rules: rules } : undefined)}
        Edit={EditRule}
        describe={(rule) => (
          <>
            <div class="row wrap">
              <h3>{visible(rule.ID ?? "Unnamed rule")}</h3>
              <Badge tone={rule.Status === "Enabled" ? "good" : undefined}>{rule.Status}</Badge>
            </div>
            <InWords rule={rule} />
          </>
        )}
      />
    </SettingsTab>
  );
}
