import { IdCard, Pencil, Plus, Trash2 } from "lucide";
import { useState } from "preact/hooks";
import { aws, minikv } from "../../lib/command";
import { duration, visible } from "../../lib/format";
import { useCreatePermission } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { Empty } from "../../ui/States";
import type { Column } from "../../ui/Table";
import { Facts } from "../../ui/Values";
import { CreateRole, SessionField } from "./CreateRole";
import { arn, holderOf, iam, listRoles, may, pageOf, type Role } from "./iam";
import { PoliciesCard, PolicyNames, TesterCard } from "./Permissions";
import { PolicyDialog } from "./PolicyDialog";
import { ProvidersCard } from "./Providers";
import { About, confirmDelete, created, Details, List, NameLink, Names } from "./parts";
import { principalsOf, statementsOf } from "./policy";
import { Statements } from "./Statements";

const getRole = async (RoleName: string, signal?: AbortSignal) =>
  (await iam<{ Role: Role }>("GetRole", { RoleName }, signal)).Role;

function EditRole({ role }: { role: Role }) {
  const [description, setDescription] = useState(role.Description ?? "");
  const [seconds, setSeconds] = useState(role.MaxSessionDuration);
  return (
    <FormDialog
      title={`Edit ${role.RoleName}`}
      submit="Save"
      done="The role was saved."
      command={aws(["iam", "update-role"], {
        "role-name": role.RoleName,
        description,
        "max-session-duration": seconds,
      })}
      onSubmit={() =>
        iam("UpdateRole", { RoleName: role.RoleName, Description: description, MaxSessionDuration: seconds })
      }
    >
      <Field label="Description">
        <Input value={description} onChange={setDescription} />
      </Field>
      <SessionField value={seconds} onChange={setSeconds} />
    </FormDialog>
  );
}

const editTrust = ({ RoleName, AssumeRolePolicyDocument: document }: Role) =>
  openDialog(
    <PolicyDialog
      title={`Edit the trust policy of ${RoleName}`}
      kind="trust"
      stored={{ document, reload: async () => (await getRole(RoleName)).AssumeRolePolicyDocument }}
      save={(PolicyDocument) => iam("UpdateAssumeRolePolicy", { RoleName, PolicyDocument })}
      command={(text) =>
        aws(["iam", "update-assume-role-policy"], { "role-name": RoleName, "policy-document": JSON.parse(text) })
      }
    />,
  );

function roleItems(role: Role): MenuItem[] {
  const remove = () =>
    confirmDelete({
      noun: "role",
      name: role.RoleName,
      warning: "All of its sessions end at once, and its inline policies are deleted.",
      command: minikv(["role", "remove", role.RoleName]),
      run: () => iam("DeleteRole", { RoleName: role.RoleName, Force: true }),
      leave: true,
    });
  return [
    {
      label: "Edit",
      icon: Pencil,
      needs: may("UpdateRole", role.Arn),
      run: () => openDialog(<EditRole role={role} />),
    },
    { label: "Delete", icon: Trash2, danger: true, needs: may("DeleteRole", role.Arn), run: remove },
  ];
}

/** Whom a role trusts, in short. */
const trusted = (role: Role): string[] =>
  statementsOf(role.AssumeRolePolicyDocument)
    .flatMap((statement) => (statement.Effect === "Allow" ? principalsOf(statement.Principal) : []))
    .map((principal) =>
      visible(String(principal))
        .replace(arn("root"), "This account")
        .replace(arn(""), "")
        .replace(/^oidc-provider\/|^arn:aws:iam::/, "")
        .replace(/^\*$/, "Any account"),
    );

const columns: Column<Role>[] = [
  {
    title: "Name",
    sort: (r) => r.RoleName.toLowerCase(),
    cell: (r) => (
      <NameLink icon={IdCard} to={pageOf("Role", r.RoleName)}>
        {r.RoleName}
      </NameLink>
    ),
  },
  { title: "Trusts", cell: (r) => <Names names={trusted(r)} /> },
  { title: "Policies", cell: (r) => <PolicyNames holder={holderOf(r)} /> },
  {
    title: "Longest session",
    numeric: true,
    optional: true,
    sort: (r) => r.MaxSessionDuration,
    cell: (r) => duration(r.MaxSessionDuration),
  },
  created((r) => r.CreateDate),
  { title: "", cell: (r) => <Menu label={`Actions for ${r.RoleName}`} items={roleItems(r)} /> },
];

export function Roles() {
  const query = useQuery(listRoles, []);
  const needs = useCreatePermission(
    "iam:CreateRole",
    arn("role/*"),
    query.data?.map((e) => e.Arn),
  );
  const create = (
    <Button kind="primary" icon={Plus} needs={needs} onClick={() => openDialog(<CreateRole />)}>
      Create role
    </Button>
  );
  return (
    <Page
      title="Roles"
      description="Permissions that users and identity providers can take on, with temporary credentials."
      command={[minikv(["role", "list"]), aws(["iam", "list-open-id-connect-providers"])]}
      actions={create}
    >
      <List
        label="Roles"
        query={query}
        columns={columns}
        rowKey={(r) => r.Arn}
        text={(r) => `${r.RoleName} ${r.Description ?? ""}`}
        empty={
          <Empty
            icon={IdCard}
            title="No roles yet"
            action={create}
            command={minikv(["role", "add", "reader"], { trust: "trust.json", policy: "readonly" })}
          >
            A role grants access for a few hours, without a stored key.
          </Empty>
        }
      />
      <ProvidersCard />
    </Page>
  );
}

export function RolePage({ name }: { name: string }) {
  const query = useQuery((signal) => getRole(name, signal), [name]);
  const found = query.error ? undefined : query.data;
  return (
    <Page
      title={name}
      parents={[{ label: "Roles", href: href(["roles"]) }]}
      description={found && <About entity={found} />}
      command={minikv(["role", "show", name])}
      actions={found && <Menu items={roleItems(found)}>Actions</Menu>}
    >
      <Details query={query}>
        {(role) => (
          <>
            <div class="columns">
              <PoliciesCard holder={holderOf(role)} />
              <Card title="Details">
                <Facts
                  rows={[
                    !!role.Description && ["Description", visible(role.Description)],
                    ["Longest session", duration(role.MaxSessionDuration)],
                    ["Trusts", <Names names={trusted(role)} />],
                  ]}
                />
              </Card>
            </div>
            <Card
              title="Trust policy"
              description="Who can assume the role."
              flush
              actions={
                <Button icon={Pencil} needs={may("UpdateAssumeRolePolicy", role.Arn)} onClick={() => editTrust(role)}>
                  Edit trust policy
                </Button>
              }
            >
              <Statements document={role.AssumeRolePolicyDocument} />
            </Card>
            <TesterCard holder={holderOf(role)} />
          </>
        )}
      </Details>
    </Page>
  );
}
