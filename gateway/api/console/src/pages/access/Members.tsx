// The membership of users in groups, from either side.
import { Plus, User, UserMinus, Users } from "lucide";
import { minikv } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Menu } from "../../ui/Menu";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { runAction } from "../../ui/Toast";
import {
  arn,
  groupsOf,
  type Holder,
  holderOf,
  iam,
  isFromLDAP,
  listGroups,
  listUsers,
  may,
  membersOf,
  pageOf,
} from "./iam";
import { PolicyNames } from "./Permissions";
import { AddDialog, NameLink } from "./parts";

/** The groups of a user, or the members of a group. */
export function MembershipCard({ holder }: { holder: Holder }) {
  const ofUser = holder.kind === "User";
  const [title, icon] = ofUser ? ["Groups", Users] : ["Members", User];
  const query = useQuery(async (s) => (await (ofUser ? groupsOf : membersOf)(holder.name, s)).map(holderOf), [holder]);
  const pair = (other: string) => (ofUser ? [other, holder.name] : [holder.name, other]);
  const change = (verb: string, other: string) => iam(verb, { GroupName: pair(other)[0], UserName: pair(other)[1] });
  const candidates = async (signal: AbortSignal) =>
    (await (ofUser ? listGroups : listUsers)(signal))
      .map(holderOf)
      .filter(({ name }) => !query.data?.some((other) => other.name === name))
      .filter(({ name }) => !(ofUser && isFromLDAP(name)))
      .map(({ name }) => ({ value: name, label: name }));
  const add = () =>
    openDialog(
      <AddDialog
        title={ofUser ? `Add ${holder.name} to groups` : `Add users to ${holder.name}`}
        submit="Add"
        label={ofUser ? "Groups" : "Users"}
        load={candidates}
        add={(other) => change("AddUserToGroup", other)}
        command={(other) => minikv(["group", "join", ...pair(other)])}
      />,
    );
  const columns: Column<Holder>[] = [
    {
      title: "Name",
      cell: ({ kind, name }) => (
        <NameLink icon={icon} to={pageOf(kind, name)}>
          {name}
        </NameLink>
      ),
    },
    { title: ofUser ? "Policies" : "Own policies", cell: (other) => <PolicyNames holder={other} /> },
    {
      title: "",
      cell: (other) => (
        <Menu
          label={`Actions for ${other.name}`}
          items={[
            {
              label: "Remove from group",
              icon: UserMinus,
              needs: may("RemoveUserFromGroup", (ofUser ? other : holder).arn),
              unavailable: isFromLDAP((ofUser ? other : holder).name)
                ? "Change this in the LDAP directory."
                : undefined,
              command: minikv(["group", "leave", ...pair(other.name)]),
              run: () =>
                runAction(() => change("RemoveUserFromGroup", other.name), "The user was removed from the group."),
            },
          ]}
        />
      ),
    },
  ];
  const editable = ofUser || !isFromLDAP(holder.name);
  const button = editable && (
    <Button icon={Plus} needs={may("AddUserToGroup", ofUser ? arn("group/*") : holder.arn)} onClick={add}>
      {ofUser ? "Add to groups" : "Add users"}
    </Button>
  );
  const empty = (
    <Empty
      icon={icon}
      title={ofUser ? "Not in any group" : "No members"}
      command={editable ? minikv(["group", "join", ...pair(ofUser ? "GROUP" : "USER")]) : undefined}
    >
      The members of a group have all of its policies.
    </Empty>
  );
  return (
    <Card title={title} actions={button} flush>
      <Loaded query={query} rows={2}>
        {(rows) => <Table label={title} columns={columns} rows={rows} rowKey={(other) => other.arn} empty={empty} />}
      </Loaded>
    </Card>
  );
}
