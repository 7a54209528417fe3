import { CircleCheck, CircleOff, Plus, Trash2, User as UserIcon } from "lucide";
import { minikv } from "../../lib/command";
import { useCreatePermission } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { user as signedIn } from "../../lib/session";
import { Button } from "../../ui/Button";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Page } from "../../ui/Page";
import { Empty, Notice } from "../../ui/States";
import type { Column } from "../../ui/Table";
import { runAction } from "../../ui/Toast";
import { Status } from "../../ui/Values";
import { createUser } from "./CreateUser";
import { arn, groupsOf, holderOf, iam, keysOf, listUsers, may, pageOf, type User } from "./iam";
import { isUsable, KeysCard } from "./Keys";
import { MembershipCard } from "./Members";
import { PoliciesCard, PolicyNames, TesterCard } from "./Permissions";
import { About, confirmDelete, created, Details, Lazy, List, NameLink, Names } from "./parts";

const UserStatus = ({ user }: { user: User }) =>
  user.Status ? <Status tone="warn">Disabled</Status> : <Status tone="good">Active</Status>;

function userItems({ UserName, Arn, Status: disabled }: User): MenuItem[] {
  const unavailable = Arn === signedIn().arn ? "You are signed in as this user." : undefined;
  const remove = () =>
    confirmDelete({
      noun: "user",
      name: UserName,
      warning: "Its access keys and inline policies are deleted too. Objects that it uploaded stay.",
      command: minikv(["user", "remove", UserName]),
      run: () => iam("DeleteUser", { UserName, Force: true }),
      leave: true,
    });
  return [
    {
      label: disabled ? "Enable" : "Disable",
      icon: disabled ? CircleCheck : CircleOff,
      needs: may("UpdateUserStatus", Arn),
      unavailable,
      command: minikv(["user", disabled ? "enable" : "disable", UserName]),
      run: () =>
        runAction(
          () => iam("UpdateUserStatus", { UserName, Status: disabled ? "Active" : "Inactive" }),
          `The user ${UserName} was ${disabled ? "enabled" : "disabled"}.`,
        ),
    },
    { label: "Delete", icon: Trash2, danger: true, needs: may("DeleteUser", Arn), unavailable, run: remove },
  ];
}

const columns: Column<User>[] = [
  {
    title: "Name",
    sort: (u) => u.UserName.toLowerCase(),
    cell: (u) => (
      <NameLink icon={UserIcon} to={pageOf("User", u.UserName)}>
        {u.UserName}
      </NameLink>
    ),
  },
  { title: "Status", sort: (u) => u.Status ?? "", cell: (u) => <UserStatus user={u} /> },
  {
    title: "Groups",
    cell: (u) => <Lazy load={async (s) => <Names names={(await groupsOf(u.UserName, s)).map((g) => g.GroupName)} />} />,
  },
  { title: "Own policies", cell: (u) => <PolicyNames holder={holderOf(u)} /> },
  {
    title: "Active keys",
    numeric: true,
    optional: true,
    cell: (u) => <Lazy load={async (signal) => (await keysOf(u.UserName, signal)).filter(isUsable).length} />,
  },
  created((u) => u.CreateDate),
  { title: "", cell: (u) => <Menu label={`Actions for ${u.UserName}`} items={userItems(u)} /> },
];

export function Users() {
  const query = useQuery(listUsers, []);
  const needs = useCreatePermission(
    "iam:CreateUser",
    arn("user/*"),
    query.data?.map((e) => e.Arn),
  );
  const create = (
    <Button kind="primary" icon={Plus} needs={needs} onClick={() => createUser()}>
      Create user
    </Button>
  );
  return (
    <Page
      title="Users"
      description="People and applications that have access keys in this account."
      command={minikv(["user", "list"])}
      actions={create}
    >
      <List
        label="Users"
        query={query}
        columns={columns}
        rowKey={(u) => u.Arn}
        text={(u) => u.UserName}
        empty={
          <Empty
            icon={UserIcon}
            title="No users yet"
            action={create}
            command={minikv(["user", "add", "my-app"], { policy: "readwrite" })}
          >
            Give each person and application its own user, with access to only the buckets or folders that it needs.
          </Empty>
        }
      />
    </Page>
  );
}

export function UserPage({ name }: { name: string }) {
  const query = useQuery(
    async (signal) => (await iam<{ User: User }>("GetUser", { UserName: name }, signal)).User,
    [name],
  );
  const found = query.error ? undefined : query.data;
  return (
    <Page
      title={name}
      parents={[{ label: "Users", href: href(["users"]) }]}
      badges={found && <UserStatus user={found} />}
      description={found && <About entity={found} />}
      command={minikv(["user", "show", name])}
      actions={found && <Menu items={userItems(found)}>Actions</Menu>}
    >
      <Details query={query}>
        {(user) => (
          <>
            {user.Status && <Notice tone="warn">This user is disabled. All of its access keys are refused.</Notice>}
            <div class="columns">
              <PoliciesCard holder={holderOf(user)} />
              <MembershipCard holder={holderOf(user)} />
            </div>
            <KeysCard owner={holderOf(user)} />
            {!user.Status && <TesterCard holder={holderOf(user)} />}
          </>
        )}
      </Details>
    </Page>
  );
}
