import { FlaskConical } from "lucide";
import { useState } from "preact/hooks";
import { listBuckets } from "../../lib/buckets";
import { minikv, quote } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { user } from "../../lib/session";
import { CodeBlock, ShowCommand } from "../../ui/Command";
import { Field, Input, type Pair, Pairs } from "../../ui/Field";
import { Icon } from "../../ui/Icon";
import { ErrorNotice, Notice } from "../../ui/States";
import { checkPolicy, type Decision, type PolicyKind, statementsOf, vocabulary, withInput } from "./policy";
import { useDebounced } from "./useDebounced";
import "./policy.css";

/** Either a document, which decides alone, or the ARN of a user, group or role with all its policies. */
type Props = { document: string; kind: PolicyKind; bucket?: string } | { arn: string };

function Result({ result, document }: { result: Decision; document?: string }) {
  const statement = document && statementsOf(document)[result.Statement ?? -1];
  const managed = result.Policy && !result.Policy.includes("/") ? result.Policy : undefined;
  return (
    <Notice tone={result.Allowed ? "good" : "warn"}>
      <p>
        <strong>
          {result.Decision === "implicitDeny" && "Not allowed. "}
          {result.Reason}
        </strong>{" "}
        {statement && `It begins in line ${result.Line}.`}
        {managed && (
          <a href={href(["policies", managed], { statement: String(result.Statement) })}>Show the statement</a>
        )}
      </p>
      {result.MissingContextValues && (
        <p>These condition keys had no value: {result.MissingContextValues.join(", ")}. Add them above to test them.</p>
      )}
      {statement && <CodeBlock text={JSON.stringify(statement, null, 2)} label="Copy statement" />}
    </Notice>
  );
}

/** Decides a request that is never sent, and names the deciding statement. It has no form of its own. */
export function PolicyTester(props: Props) {
  const draft = "document" in props ? props : undefined;
  const trust = draft?.kind === "trust";
  const [action, setAction] = useState(trust ? "sts:AssumeRole" : "s3:GetObject");
  const [resource, setResource] = useState("");
  const [principal, setPrincipal] = useState("");
  const [pairs, setPairs] = useState<Pair[]>([]);
  const names = useQuery(vocabulary, [], { manual: true });
  const buckets = useQuery(listBuckets, []).data;
  const bucketNames = draft?.bucket ? [draft.bucket] : buckets?.map((b) => b.Name);
  const key = buckets?.find((b) => resource.replace("arn:aws:s3:::", "").startsWith(`${b.Name}/`))?.KMSKey;
  const needsKey = !!draft && !!key && /^s3:(Get|Put)Object$/i.test(action);

  const context = pairs.filter(([key]) => key);
  const Context: Record<string, string[]> = Object.create(null);
  for (const [key, value] of context) Context[key] = [...(Context[key] ?? []), value];
  const source =
    "arn" in props
      ? { PolicySourceArn: props.arn }
      : { PolicyDocument: props.document, Kind: props.kind, Bucket: props.bucket, Principal: principal };
  const complete = action && (trust ? principal : resource);
  const request = useDebounced(complete && { ...source, Checks: [{ Action: action, Resource: resource, Context }] });
  const check = useQuery(async (signal) => (request ? checkPolicy(request, signal) : undefined), [request]);
  const result = check.data?.Results?.[0];

  const command = () => {
    const given = context.map(([key, value]) => ` --with ${quote(`${key}=${value}`)}`).join("");
    if ("arn" in props) {
      const [, noun = "", name = ""] = /:(user|group|role)\/(?:.*\/)?(.*)$/.exec(props.arn) ?? [];
      return minikv([noun, "can", name, action, resource]).replace(" can", () => ` can${given}`);
    }
    const flags = {
      kind: props.kind,
      bucket: props.bucket,
      action,
      on: resource || undefined,
      as: principal || undefined,
    };
    return withInput(minikv(["policy", "check", "-"], flags) + given, props.document);
  };
  const account = `arn:aws:iam::${user().account}`;
  const usesName = draft?.kind === "identity" && draft.document.includes("aws:username");
  return (
    // Enter must not submit a form around the tester.
    <fieldset
      class="stack"
      aria-label="Policy tester"
      onKeyDown={(e) => e.key === "Enter" && e.target instanceof HTMLInputElement && e.preventDefault()}
    >
      <div class="columns fields">
        <Field label="Action">
          <Input value={action} onChange={setAction} mono suggestions={names.data?.Actions} />
        </Field>
        {!trust && (
          <Field label="Resource">
            <Input
              value={resource}
              onChange={setResource}
              mono
              placeholder={`${draft?.bucket ?? "bucket"}/folder/file`}
              suggestions={bucketNames?.map((name) => `${name}/`)}
            />
          </Field>
        )}
        {draft && (draft.kind !== "identity" || usesName || principal) && (
          <Field label="Principal">
            <Input
              value={principal}
              onChange={setPrincipal}
              mono
              placeholder={draft.kind === "bucket" ? "anonymous" : `${account}:user/example`}
              suggestions={[
                ...(draft.kind === "bucket" ? ["anonymous", "owner"] : []),
                `${account}:user/`,
                `${account}:role/`,
              ]}
            />
          </Field>
        )}
      </div>
      <Pairs value={pairs} onChange={setPairs} noun="condition key" />
      <div class="policy-result stack tight" role="status">
        <ErrorNotice error={check.error} retry={check.reload} />
        {result && <Result result={result} document={draft?.document} />}
        {result?.Allowed && needsKey && (
          <Notice tone="warn">
            This bucket has a KMS key. The request also needs kms:Decrypt or kms:GenerateDataKey on {key}, which was not
            tested.
          </Notice>
        )}
        {check.data && !check.data.Valid && <Notice tone="warn">Correct the errors of the policy to test it.</Notice>}
        {!request && (
          <p class="muted small">
            Enter an action and a {trust ? "principal" : "resource"} to see the decision. Nothing is read or changed.
          </p>
        )}
      </div>
      {complete && <ShowCommand command={command} />}
    </fieldset>
  );
}

/** The tester, folded away, for a dialog that edits the policy. */
export function TestFold(props: Props) {
  const [open, setOpen] = useState(false);
  return (
    <details class="policy-fold" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <Icon icon={FlaskConical} />
        Test before saving
      </summary>
      {open && <PolicyTester {...props} />}
    </details>
  );
}
