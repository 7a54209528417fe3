import { Plus, Trash2, Users } from "lucide";
import { useState } from "preact/hooks";
import { minikv } from "../../lib/command";
import { useCreatePermission } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href, navigate } from "../../lib/router";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Page } from "../../ui/Page";
import { Empty } from "../../ui/States";
import type { Column } from "../../ui/Table";
import { useCreation } from "./creation";
import { AddFromDirectoryButton, DirectoryCard } from "./Directory";
import { arn, type Group, holderOf, iam, listGroups, may, membersOf, pageOf } from "./iam";
import { MembershipCard } from "./Members";
import { attach, attachCommand, PoliciesCard, PolicyNames, policyOptions, TesterCard } from "./Permissions";
import { NameField } from "./PolicyDialog";
import { About, confirmDelete, created, Details, Lazy, List, NameLink, Names, Picker } from "./parts";

function CreateGroup() {
  const [name, setName] = useState("");
  const [policies, setPolicies] = useState<string[]>([]);
  const creation = useCreation();
  const onSubmit = async () => {
    await creation.removeHalfMade();
    const holder = holderOf((await iam<{ Group: Group }>("CreateGroup", { GroupName: name })).Group);
    const finish = async () => {
      for (const policy of policies) await attach(holder, policy);
    };
    await creation.finishOrUndo(finish, () => iam("DeleteGroup", { GroupName: name, Force: true }));
    navigate(pageOf("Group", name));
  };
  return (
    <FormDialog
      title="Create group"
      submit="Create group"
      done={`The group ${name} was created.`}
      command={[minikv(["group", "add", name]), ...policies.map((p) => attachCommand({ kind: "Group", name }, p))]}
      onSubmit={onSubmit}
    >
      <NameField value={name} onChange={setName} />
      <Picker label="Policies" load={policyOptions} value={policies} onChange={setPolicies} />
    </FormDialog>
  );
}

function groupItems({ GroupName, Arn }: Group): MenuItem[] {
  const run = () =>
    confirmDelete({
      noun: "group",
      name: GroupName,
      warning: "Its members stay, but lose the group's permissions. Its inline policies are deleted.",
      command: minikv(["group", "remove", GroupName]),
      run: () => iam("DeleteGroup", { GroupName, Force: true }),
      leave: true,
    });
  return [{ label: "Delete", icon: Trash2, danger: true, needs: may("DeleteGroup", Arn), run }];
}

const columns: Column<Group>[] = [
  {
    title: "Name",
    sort: (g) => g.GroupName.toLowerCase(),
    cell: (g) => (
      <NameLink icon={Users} to={pageOf("Group", g.GroupName)}>
        {g.DN ?? g.GroupName}
      </NameLink>
    ),
  },
  {
    title: "Members",
    cell: (g) => (
      <Lazy load={async (s) => <Names names={(await membersOf(g.GroupName, s)).map((u) => u.Login ?? u.UserName)} />} />
    ),
  },
  { title: "Policies", cell: (g) => <PolicyNames holder={holderOf(g)} /> },
  created((g) => g.CreateDate),
  { title: "", cell: (g) => <Menu label={`Actions for ${g.GroupName}`} items={groupItems(g)} /> },
];

export function Groups() {
  const query = useQuery(listGroups, []);
  const needs = useCreatePermission(
    "iam:CreateGroup",
    arn("group/*"),
    query.data?.map((e) => e.Arn),
  );
  const create = (
    <Button kind="primary" icon={Plus} needs={needs} onClick={() => openDialog(<CreateGroup />)}>
      Create group
    </Button>
  );
  return (
    <Page
      title="Groups"
      description="Users that share policies."
      command={minikv(["group", "list"])}
      actions={
        <>
          <AddFromDirectoryButton kind="Group" />
          {create}
        </>
      }
    >
      <List
        label="Groups"
        query={query}
        columns={columns}
        rowKey={(g) => g.Arn}
        text={(g) => [g.GroupName, g.DN].join(" ")}
        empty={
          <Empty
            icon={Users}
            title="No groups yet"
            action={create}
            command={minikv(["group", "add", "readers"], { policy: "readonly" })}
          >
            Attach policies to a group once, and all of its members have them.
          </Empty>
        }
      />
    </Page>
  );
}

export function GroupPage({ name }: { name: string }) {
  const request = { GroupName: name, MaxItems: 1 };
  const query = useQuery(async (signal) => (await iam<{ Group: Group }>("GetGroup", request, signal)).Group, [name]);
  const found = query.error ? undefined : query.data;
  return (
    <Page
      title={name}
      parents={[{ label: "Groups", href: href(["groups"]) }]}
      description={found && <About entity={found} />}
      command={minikv(["group", "show", name])}
      actions={found && <Menu items={groupItems(found)}>Actions</Menu>}
    >
      <Details query={query}>
        {(group) => (
          <>
            <div class="columns">
              <PoliciesCard holder={holderOf(group)} />
              <MembershipCard holder={holderOf(group)} />
            </div>
            {group.DN && <DirectoryCard dn={group.DN} />}
            <TesterCard holder={holderOf(group)} />
          </>
        )}
      </Details>
    </Page>
  );
}
