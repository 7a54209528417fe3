// A bucket's notification rules, and the state of their delivery.
import { Bell } from "lucide";
import { useState } from "preact/hooks";
import { parseKey } from "../../lib/address";
import { op } from "../../lib/admin";
import { aws } from "../../lib/command";
import { plural, visible } from "../../lib/format";
import { serverInfo } from "../../lib/health";
import { useRefusal } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { Checkbox, Field, Input, Select } from "../../ui/Field";
import { Impact } from "../../ui/Impact";
import { Card } from "../../ui/Page";
import { Loaded } from "../../ui/States";
import { EditDialog } from "../buckets/Editor";
import { type RuleProps, Rules } from "../buckets/Rules";
import { SettingsTab } from "../buckets/SettingsTab";
import { notifications, type Rule } from "./rules";
import { Targets } from "./Targets";
import { isNotifier, targetOf, WorkerTable } from "./WorkerTable";

const eventNames: Record<string, string> = {
  "s3:ObjectCreated:*": "Objects are created",
  "s3:ObjectRemoved:*": "Objects are deleted",
  "s3:ObjectTagging:*": "Tags change",
  "s3:ObjectAcl:Put": "ACLs change",
  "s3:ObjectRetention:Put": "Retention changes",
  "s3:LifecycleExpiration:*": "Objects expire",
  "s3:LifecycleTransition": "Lifecycle rules change the storage class",
};

/** The ID of a target is NAME:TYPE. MinIO's ARNs end with the ID, and those of AWS with the name. */
const namesTarget = (arn: string, id: string) => arn.endsWith(`:${id}`) || arn.endsWith(`:${id.split(":")[0]}`);

/** Says how many changes still wait for the target of a rule that is about to change. */
function Waiting({ bucket, rule }: { bucket: string; rule: Rule }) {
  const mayAsk = useRefusal(serverInfo) === "";
  const query = useQuery(async (signal) => (mayAsk ? op("worker/list", { bucket }, signal) : undefined), [mayAsk]);
  const effect = "Those that match no rule afterwards are never delivered.";
  if (!query.data) return <Impact tone="info">Changes may be waiting for this target. {effect}</Impact>;
  const worker = query.data.workers.find((w) => isNotifier(w) && namesTarget(rule.arn, targetOf(w)));
  if (!worker?.lag_changes) return null;
  return (
    <Impact tone="warn">
      <strong>Up to {plural(worker.lag_changes, "change waits", "changes wait")} for this target.</strong> {effect}
    </Impact>
  );
}

function EditRule({ current, rule, withRule }: RuleProps<Rule[], Rule>) {
  const [draft, setDraft] = useState(rule ?? { arn: "", events: ["s3:ObjectCreated:*"], prefix: "", suffix: "" });
  const [test, setTest] = useState(true);
  const set = (change: Partial<Rule>) => setDraft({ ...draft, ...change });
  const mayList = useRefusal(serverInfo) === "";
  const list = useQuery(async (signal) => (mayList ? (await op("notify/targets", {}, signal)).targets : []), [mayList]);
  const options = new Map(list.data?.map((t) => [t.arn ?? t.minio_arn, `${t.name} (${t.type})`]));
  const listed = options.size > 0;
  if (rule && !options.has(rule.arn)) options.set(rule.arn, rule.arn);
  const arn = draft.arn || ([...options.keys()][0] ?? "");
  const next = (stored: typeof current.value) => {
    if (draft.events.length === 0) throw new Error("Choose at least one event.");
    return withRule({ ...draft, arn: arn.trim(), prefix: parseKey(current.bucket, draft.prefix) }, stored);
  };
  return (
    <EditDialog
      title={rule ? "Edit notification rule" : "Add a notification rule"}
      current={{ ...current, setting: notifications(!test) }}
      partial
      impact={rule && <Waiting bucket={current.bucket} rule={rule} />}
      next={next}
    >
      {listed ? (
        <Field label="Target">
          <Select value={arn} onChange={(arn) => set({ arn })} options={[...options]} />
        </Field>
      ) : (
        <Field label="ARN of the target" hint="The operator defines targets with the setting notify.targets.">
          <Input
            value={draft.arn}
            onChange={(arn) => set({ arn })}
            placeholder="arn:minio:sqs::NAME:webhook"
            mono
            required
          />
        </Field>
      )}
      <fieldset class="stack tight">
        <legend>Send an event when</legend>
        {[...new Set([...Object.keys(eventNames), ...(rule?.events ?? [])])].map((event) => (
          <Checkbox
            key={event}
            label={eventNames[event] ?? event}
            value={draft.events.includes(event)}
            onChange={(on) => set({ events: on ? [...draft.events, event] : draft.events.filter((e) => e !== event) })}
          />
        ))}
      </fieldset>
      <div class="columns fields">
        <Field label="Key prefix">
          <Input value={draft.prefix} onChange={(prefix) => set({ prefix })} placeholder="Optional" mono />
        </Field>
        <Field label="Key suffix">
          <Input value={draft.suffix} onChange={(suffix) => set({ suffix })} placeholder="Optional" mono />
        </Field>
      </div>
      <Checkbox
        label="Test the targets first"
        hint="The rules are saved only if their targets accept a test event."
        value={test}
        onChange={setTest}
      />
    </EditDialog>
  );
}

function describe({ arn, events, prefix, suffix }: Rule) {
  const keys = [prefix && `begin with ${visible(prefix)}`, suffix && `end with ${visible(suffix)}`].filter(Boolean);
  return (
    <>
      <strong class="wraps">{visible(arn)}</strong>
      <span>{events.map((event) => eventNames[event] ?? event).join(" · ")}</span>
      <span class="muted wraps">{keys.length > 0 ? `Keys that ${keys.join(" and ")}` : "All keys"}</span>
    </>
  );
}

function Delivery({ bucket }: { bucket: string }) {
  const query = useQuery((signal) => op("worker/list", { bucket }, signal), [bucket], { poll: 3000 });
  const workers = query.data?.workers.filter(isNotifier) ?? [];
  if (workers.length === 0 && query.error === undefined) return null;
  return (
    <Card title="Delivery" description="Every event is delivered at least once, in order for each key." flush>
      <Loaded query={query}>{() => <WorkerTable workers={workers} />}</Loaded>
    </Card>
  );
}

export function Notifications({ name: bucket }: { name: string }) {
  const refusal = useRefusal(serverInfo);
  return (
    <SettingsTab name={bucket} command={aws(["s3api", "get-bucket-notification-configuration"], { bucket })}>
      <Rules<Rule[], Rule>
        bucket={bucket}
        setting={notifications(true)}
        title="Notification rules"
        about="Each rule sends events to a target. Deleting the last rule of a target discards its waiting events."
        icon={Bell}
        without="Changes of this bucket cause no events."
        rulesOf={(rules) => rules ?? []}
        withRules={(rules) => rules}
        describe={describe}
        impact={(rule) => <Waiting bucket={bucket} rule={rule} />}
        Edit={EditRule}
      />
      {refusal === "" && (
        <>
          <Delivery bucket={bucket} />
          <Targets />
        </>
      )}
      {refusal && <p class="muted small">The targets and the state of delivery are hidden. {refusal}</p>}
    </SettingsTab>
  );
}
