import { Copy, FileLock2, Pencil, Plus, Trash2 } from "lucide";
import { useState } from "preact/hooks";
import { aws, minikv } from "../../lib/command";
import { count, plural } from "../../lib/format";
import { useCreatePermission } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href, navigate } from "../../lib/router";
import { Button } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Page } from "../../ui/Page";
import type { Column } from "../../ui/Table";
import { toastError } from "../../ui/Toast";
import { Badge, Time } from "../../ui/Values";
import { arn, describePolicy, iam, isBuiltIn, listPolicies, may, type Policy, policyPage } from "./iam";
import { PolicyDialog } from "./PolicyDialog";
import { confirmDelete, described, List, NameLink } from "./parts";
import { withInput } from "./policy";

export interface Version {
  VersionId: string;
  IsDefaultVersion: boolean;
  CreateDate: string;
  Document: string;
}

export const getPolicy = async (PolicyArn: string, signal?: AbortSignal) =>
  (await iam<{ Policy: Policy }>("GetPolicy", { PolicyArn }, signal)).Policy;

export const getDocument = async (PolicyArn: string, VersionId: string, signal?: AbortSignal) =>
  (await iam<{ PolicyVersion: Version }>("GetPolicyVersion", { PolicyArn, VersionId }, signal)).PolicyVersion.Document;

const currentDocument = async ({ Arn }: Policy) => getDocument(Arn, (await getPolicy(Arn)).DefaultVersionId);

const addCommand = (document: string, name: string) => withInput(minikv(["policy", "add", name, "-"]), document);

function CreatePolicy({ initial }: { initial?: string }) {
  const [description, setDescription] = useState("");
  const save = async (PolicyDocument: string, PolicyName: string) => {
    await iam("CreatePolicy", { PolicyName, PolicyDocument, Description: description });
    navigate(href(["policies", PolicyName]));
  };
  const command = (document: string, name: string) =>
    description
      ? aws(["iam", "create-policy"], { "policy-name": name, description, "policy-document": JSON.parse(document) })
      : addCommand(document, name);
  return (
    <PolicyDialog title="Create policy" initial={initial} save={save} command={command}>
      <Field label="Description">
        <Input value={description} onChange={setDescription} placeholder="Optional" />
      </Field>
    </PolicyDialog>
  );
}

const createPolicy = (initial?: string) => openDialog(<CreatePolicy initial={initial} />);

export async function editPolicy(policy: Policy): Promise<void> {
  const { PolicyName, AttachmentCount } = policy;
  openDialog(
    <PolicyDialog
      title={`Edit ${PolicyName}`}
      stored={{ document: await currentDocument(policy), reload: () => currentDocument(policy) }}
      save={(PolicyDocument) => iam("PutPolicy", { PolicyName, PolicyDocument })}
      command={(document) => addCommand(document, PolicyName)}
    >
      <p class="muted small">
        Saving adds a version, and the last five are kept.
        {AttachmentCount > 0 &&
          ` It takes effect at once for ${plural(AttachmentCount, "user, group or role", "users, groups and roles")}.`}
      </p>
    </PolicyDialog>,
  );
}

export function policyItems(policy: Policy): (MenuItem | false)[] {
  const { PolicyName, Arn, AttachmentCount } = policy;
  const remove = () =>
    confirmDelete({
      noun: "policy",
      name: PolicyName,
      warning: "All of its versions are deleted.",
      command: minikv(["policy", "remove", PolicyName]),
      run: () => iam("DeletePolicy", { PolicyArn: Arn, Force: true }),
      leave: true,
    });
  return [
    {
      label: "Duplicate",
      icon: Copy,
      needs: may("CreatePolicy", arn("policy/*")),
      run: () => currentDocument(policy).then(createPolicy, toastError),
    },
    !isBuiltIn(Arn) && {
      label: "Delete",
      icon: Trash2,
      danger: true,
      needs: may("DeletePolicy", Arn),
      unavailable: AttachmentCount > 0 ? "Detach the policy from all users, groups and roles first." : undefined,
      run: remove,
    },
  ];
}

const editItem = (policy: Policy): MenuItem | false =>
  !isBuiltIn(policy.Arn) && {
    label: "Edit",
    icon: Pencil,
    needs: may("CreatePolicyVersion", policy.Arn),
    run: () => editPolicy(policy).catch(toastError),
  };

const columns: Column<Policy>[] = [
  {
    title: "Name",
    sort: (p) => p.PolicyName.toLowerCase(),
    cell: (p) => (
      <div class="row wrap">
        <NameLink icon={FileLock2} to={policyPage(p.PolicyName, p.Arn)}>
          {p.PolicyName}
        </NameLink>
        {isBuiltIn(p.Arn) && <Badge>Built-in</Badge>}
      </div>
    ),
  },
  { title: "Description", optional: true, cell: (p) => described(describePolicy(p)) },
  { title: "Attached to", numeric: true, sort: (p) => p.AttachmentCount, cell: (p) => count(p.AttachmentCount) },
  { title: "Version", cell: (p) => !isBuiltIn(p.Arn) && p.DefaultVersionId },
  {
    title: "Changed",
    optional: true,
    sort: (p) => p.UpdateDate,
    cell: (p) => !isBuiltIn(p.Arn) && <Time value={p.UpdateDate} />,
  },
  { title: "", cell: (p) => <Menu label={`Actions for ${p.PolicyName}`} items={[editItem(p), ...policyItems(p)]} /> },
];

export function Policies() {
  const ownFirst = (a: Policy, b: Policy) => Number(isBuiltIn(a.Arn)) - Number(isBuiltIn(b.Arn));
  const query = useQuery(async (signal) => (await listPolicies(signal)).toSorted(ownFirst), []);
  const needs = useCreatePermission(
    "iam:CreatePolicy",
    arn("policy/*"),
    query.data?.map((e) => e.Arn),
  );
  const create = (
    <Button kind="primary" icon={Plus} needs={needs} onClick={() => createPolicy()}>
      Create policy
    </Button>
  );
  return (
    <Page
      title="Policies"
      description="Sets of permissions that you can attach to users, groups and roles."
      command={minikv(["policy", "list"])}
      actions={create}
    >
      <List
        label="Policies"
        query={query}
        columns={columns}
        rowKey={(p) => p.Arn}
        text={(p) => `${p.PolicyName} ${describePolicy(p) ?? ""}`}
      />
    </Page>
  );
}
