import { useState } from "preact/hooks";
import { aws } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { navigate } from "../../lib/router";
import { FormDialog } from "../../ui/Dialog";
import { Field, Input, Segmented, Select } from "../../ui/Field";
import { Loaded, Notice } from "../../ui/States";
import { useCreation } from "./creation";
import { arn, holderOf, iam, listUsers, pageOf, type Role } from "./iam";
import { attach, attachCommand, policyOptions } from "./Permissions";
import { NameField } from "./PolicyDialog";
import { PolicyEditor } from "./PolicyEditor";
import { listProviders } from "./Providers";
import { Picker } from "./parts";
import { documentOf, type Statement } from "./policy";

export function SessionField({ value, onChange }: { value: number; onChange: (seconds: number) => void }) {
  const choices = [...new Set([1, 2, 4, 8, 12].map((hours) => hours * 3600).concat(value))].toSorted((a, b) => a - b);
  return (
    <Field label="Longest session">
      <Select
        value={String(value)}
        onChange={(seconds) => onChange(Number(seconds))}
        options={choices.map((s) => [String(s), s === 3600 ? "1 hour" : `${Number((s / 3600).toFixed(2))} hours`])}
      />
    </Field>
  );
}

const claims: [string, string][] = [
  ["groups", "Member of the group"],
  ["email", "Email address"],
  ["sub", "Subject"],
];

export function CreateRole() {
  const [name, setName] = useState("");
  const [seconds, setSeconds] = useState(3600);
  const [policies, setPolicies] = useState<string[]>([]);
  const [mode, setMode] = useState<"provider" | "principal" | "json">("provider");
  const [form, setForm] = useState({ provider: "", claim: "groups", value: "", principal: "", json: "" });
  const set = (field: keyof typeof form) => (value: string) => setForm({ ...form, [field]: value });
  const [typedJSON, setTypedJSON] = useState(false);
  const creation = useCreation();
  const providers = useQuery(listProviders, []);
  const users = useQuery(listUsers, []);
  const provider = providers.data?.find((p) => p.Arn === form.provider) ?? providers.data?.[0];

  const trust = (): string => {
    if (mode === "json") return form.json.trim();
    const statement: Statement =
      mode === "provider" && provider
        ? {
            Effect: "Allow",
            Principal: { Federated: provider.Arn },
            Action: "sts:AssumeRoleWithWebIdentity",
            Condition: { "ForAnyValue:StringLike": { [`${provider.Url}:${form.claim}`]: form.value } },
          }
        : { Effect: "Allow", Principal: { AWS: form.principal.trim() || arn("root") }, Action: "sts:AssumeRole" };
    return documentOf([statement]);
  };
  const editJSON = (text: string) => {
    if (text !== form.json) setTypedJSON(true);
    set("json")(text);
  };
  const checkedTrust = () => {
    if (mode === "provider" && !provider) throw new Error("There is no identity provider that the role could trust.");
    return trust();
  };
  const command = () => [
    aws(["iam", "create-role"], {
      "role-name": name,
      "max-session-duration": seconds,
      "assume-role-policy-document": JSON.parse(checkedTrust()),
    }),
    ...policies.map((policy) => attachCommand({ kind: "Role", name }, policy)),
  ];
  const onSubmit = async () => {
    const request = { RoleName: name, MaxSessionDuration: seconds, AssumeRolePolicyDocument: checkedTrust() };
    await creation.removeHalfMade();
    const holder = holderOf((await iam<{ Role: Role }>("CreateRole", request)).Role);
    const finish = async () => {
      for (const policy of policies) await attach(holder, policy);
    };
    await creation.finishOrUndo(finish, () => iam("DeleteRole", { RoleName: name, Force: true }));
    navigate(pageOf("Role", name));
  };
  return (
    <FormDialog
      title="Create role"
      submit="Create role"
      done={`The role ${name} was created.`}
      wide
      command={command}
      onSubmit={onSubmit}
    >
      <div class="columns fields">
        <NameField value={name} onChange={setName} />
        <SessionField value={seconds} onChange={setSeconds} />
      </div>
      <div class="stack tight">
        <h3>Who can assume the role</h3>
        <div>
          <Segmented
            label="Who can assume the role"
            value={mode}
            onChange={(next) => {
              if (next === "json" && !typedJSON) set("json")(trust());
              setMode(next);
            }}
            options={[
              ["provider", "Identity provider"],
              ["principal", "User or account"],
              ["json", "JSON"],
            ]}
          />
        </div>
        {mode === "json" && <PolicyEditor value={form.json} onChange={editJSON} kind="trust" />}
        {mode === "principal" && (
          <Field
            label="ARN or account ID"
            hint="If you name an account, its users also need the permission sts:AssumeRole."
          >
            <Input
              value={form.principal}
              onChange={set("principal")}
              mono
              required
              suggestions={users.data?.map((u) => u.Arn)}
            />
          </Field>
        )}
        {mode === "provider" && (
          <Loaded query={providers} rows={1}>
            {(all) =>
              provider ? (
                <div class="columns fields">
                  <Field label="Provider">
                    <Select value={provider.Arn} onChange={set("provider")} options={all.map((p) => [p.Arn, p.Url])} />
                  </Field>
                  <Field label="Claim">
                    <Select value={form.claim} onChange={set("claim")} options={claims} />
                  </Field>
                  <Field label="Value" hint="* matches any text.">
                    <Input value={form.value} onChange={set("value")} required />
                  </Field>
                </div>
              ) : (
                <Notice>
                  There is no identity provider yet. Add one on the Roles page, or trust a user or an account.
                </Notice>
              )
            }
          </Loaded>
        )}
      </div>
      <Picker label="Policies" load={policyOptions} value={policies} onChange={setPolicies} />
    </FormDialog>
  );
}
