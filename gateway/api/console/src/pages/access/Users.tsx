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
import { Badge, Status } from "../../ui/Values";
import { createUser } from "./CreateUser";
import { AddFromDirectoryButton, DirectoryCard } from "./Directory";
import { arn, groupsOf, holderOf, iam, keysOf, listUsers, may, pageOf, type User } from "./iam";
import { isUsable, KeysCard } from "./Keys";
import { MembershipCard } from "./Members";
import { PasswordCard } from "./Password";
import { PoliciesCard, PolicyNames, TesterCard } from "./Permissions";
import { About, confirmDelete, created, Details, Lazy, List, NameLink, Names } from "./parts";

const lockedOut = (user: User) => (user.Status ? "Disabled" : user.NotInDirectory ? "Not in the directory" : "");

const UserStatus = ({ user }: { user: User }) => (
  <Status tone={lockedOut(user) ? "warn" : "good"}>{lockedOut(user) || "Active"}</Status>
);

function userItems({ UserName, Arn, DN, Status: disabled }: User): MenuItem[] {
  const unavailable = Arn === signedIn().arn ? "You are signed in as this user." : undefined;
  const remove = () =>
    confirmDelete({
      noun: "user",
      name: UserName,
      warning: `Its access keys and inline policies are deleted too. Objects that it uploaded stay.${DN ? " It can sign in again through an LDAP group; disable it to prevent that." : ""}`,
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
    sort: (u) => (u.Login ?? u.UserName).toLowerCase(),
    cell: (u) => (
      <NameLink icon={UserIcon} to={pageOf("User", u.UserName)}>
        {u.Login ?? u.UserName}
        {u.DN && <Badge>LDAP</Badge>}
      </NameLink>
    ),
  },
  { title: "Status", sort: lockedOut, cell: (u) => <UserStatus user={u} /> },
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
      description="People and applications that have access to this account."
      command={minikv(["user", "list"])}
      actions={
        <>
          <AddFromDirectoryButton kind="User" />
          {create}
        </>
      }
    >
      <List
        label="Users"
        query={query}
        columns={columns}
        rowKey={(u) => u.Arn}
        text={(u) => [u.UserName, u.Login, u.DN].join(" ")}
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
      title={found?.Login ?? name}
      parents={[{ label: "Users", href: href(["users"]) }]}
      badges={found && <UserStatus user={found} />}
      description={found && <About entity={found} />}
      command={minikv(["user", "show", name])}
      actions={found && <Menu items={userItems(found)}>Actions</Menu>}
    >
      <Details query={query}>
        {(user) => (
          <>
            {user.Status && (
              <Notice tone="warn">
                This user is disabled. It cannot sign in, and all of its access keys are refused.
              </Notice>
            )}
            {user.NotInDirectory && (
              <Notice tone="warn">
                This user is no longer in the LDAP directory. All of its access keys are refused.
              </Notice>
            )}
            <div class="columns">
              <PoliciesCard holder={holderOf(user)} />
              <MembershipCard holder={holderOf(user)} />
            </div>
            <KeysCard owner={holderOf(user)} />
            {user.DN ? <DirectoryCard dn={user.DN} login={user.Login} /> : <PasswordCard user={user} />}
            {!lockedOut(user) && <TesterCard holder={holderOf(user)} />}
          </>
        )}
      </Details>
    </Page>
  );
}
