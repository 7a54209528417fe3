import { History, IdCard, Link, Pencil, Trash2, Undo2, User, Users } from "lucide";
import { aws, minikv } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { href, param, setParams, withParams } from "../../lib/router";
import { Button, LinkButton } from "../../ui/Button";
import { CodeBlock } from "../../ui/Command";
import { openDialog } from "../../ui/Dialog";
import { Segmented } from "../../ui/Field";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { runAction, toastError } from "../../ui/Toast";
import { Badge } from "../../ui/Values";
import {
  arn,
  type Holder,
  holderOf,
  iam,
  iamList,
  isBuiltIn,
  type Kind,
  listGroups,
  listRoles,
  listUsers,
  may,
  type Policy,
  pageOf,
} from "./iam";
import { attach, attachCommand, detachItem } from "./Permissions";
import { editPolicy, getDocument, getPolicy, policyItems, type Version } from "./Policies";
import { PolicyTester } from "./PolicyTester";
import { About, AddDialog, confirmDelete, created, Details, NameLink } from "./parts";
import { indented } from "./policy";
import { Statements } from "./Statements";

const icons = { User, Group: Users, Role: IdCard };
const kinds: Kind[] = ["User", "Group", "Role"];

/** The listing has no paths, so the ARNs are good only for deciding which actions to offer. */
const holder = (kind: Kind, name: string): Holder => ({ kind, name, arn: arn(`${kind.toLowerCase()}/${name}`) });

async function holdersOf(PolicyArn: string, signal: AbortSignal): Promise<Holder[]> {
  const of = async (kind: Kind) =>
    (
      await iamList<Record<string, string>>(
        "ListEntitiesForPolicy",
        `Policy${kind}s`,
        { PolicyArn, EntityFilter: kind },
        signal,
      )
    ).map((entity) => holder(kind, entity[`${kind}Name`] ?? ""));
  return (await Promise.all(kinds.map(of))).flat();
}

function HoldersCard({ policy }: { policy: Policy }) {
  const query = useQuery((signal) => holdersOf(policy.Arn, signal), [policy.Arn]);
  const candidates = async (signal: AbortSignal) =>
    (await Promise.all([listGroups(signal), listRoles(signal), listUsers(signal)]))
      .flat()
      .map(holderOf)
      .filter(({ kind, name }) => !query.data?.some((h) => h.kind === kind && h.name === name))
      .map(({ kind, name }) => ({ value: `${kind}/${name}`, label: name, hint: kind }));
  const parse = (value: string) => holder(...(value.split("/") as [Kind, string]));
  const add = () =>
    openDialog(
      <AddDialog
        title={`Attach ${policy.PolicyName}`}
        submit="Attach"
        label="Users, groups and roles"
        load={candidates}
        add={(value) => attach(parse(value), policy.Arn)}
        command={(value) => attachCommand(parse(value), policy.Arn)}
      />,
    );
  const columns: Column<Holder>[] = [
    {
      title: "Name",
      cell: ({ kind, name }) => (
        <NameLink icon={icons[kind]} to={pageOf(kind, name)}>
          {name}
        </NameLink>
      ),
    },
    { title: "Type", cell: (h) => <Badge>{h.kind}</Badge> },
    { title: "", cell: (h) => <Menu label={`Actions for ${h.name}`} items={[detachItem(h, policy.Arn)]} /> },
  ];
  const button = (
    <Button icon={Link} needs={may("AttachUserPolicy", arn("user/*"))} onClick={add}>
      Attach
    </Button>
  );
  const empty = (
    <Empty icon={Link} title="Not attached" command={attachCommand(holder("User", "USER"), policy.Arn)}>
      The policy has no effect until a user, group or role has it.
    </Empty>
  );
  return (
    <Card title="Attached to" actions={button} flush>
      <Loaded query={query} rows={2}>
        {(rows) => <Table label="Attached to" columns={columns} rows={rows} rowKey={(h) => h.arn} empty={empty} />}
      </Loaded>
    </Card>
  );
}

function versionItems({ Arn }: Policy, { VersionId, IsDefaultVersion }: Version): MenuItem[] {
  const request = { PolicyArn: Arn, VersionId };
  const command = (verb: string) => aws(["iam", verb], { "policy-arn": Arn, "version-id": VersionId });
  const unavailable = IsDefaultVersion ? "This version is in effect." : undefined;
  const remove = () =>
    confirmDelete({
      noun: "version",
      name: VersionId,
      warning: "The policy can no longer be restored to this version.",
      command: command("delete-policy-version"),
      run: () => iam("DeletePolicyVersion", request).then(() => setParams({ version: undefined })),
    });
  return [
    {
      label: "Restore this version",
      icon: Undo2,
      needs: may("SetDefaultPolicyVersion", Arn),
      unavailable,
      command: command("set-default-policy-version"),
      run: () => runAction(() => iam("SetDefaultPolicyVersion", request), `Version ${VersionId} is in effect.`),
    },
    { label: "Delete", icon: Trash2, danger: true, needs: may("DeletePolicyVersion", Arn), unavailable, run: remove },
  ];
}

function VersionsCard({ policy, shown }: { policy: Policy; shown: string }) {
  const query = useQuery(
    (s) => iamList<Version>("ListPolicyVersions", "Versions", { PolicyArn: policy.Arn }, s),
    [policy.Arn],
  );
  const columns: Column<Version>[] = [
    {
      title: "Version",
      cell: (v) => (
        <div class="row">
          <NameLink icon={History} to={withParams({ version: v.VersionId, statement: undefined })}>
            {v.VersionId}
          </NameLink>
          {v.IsDefaultVersion && <Badge tone="good">In effect</Badge>}
        </div>
      ),
    },
    { ...created((v: Version) => v.CreateDate), optional: false },
    { title: "", cell: (v) => <Menu label={`Actions for ${v.VersionId}`} items={versionItems(policy, v)} /> },
  ];
  return (
    <Card title="Versions" flush>
      <Loaded query={query} rows={2}>
        {(rows) => (
          <Table label="Versions" columns={columns} rows={rows} rowKey={(v) => v.VersionId} selected={shown} />
        )}
      </Loaded>
    </Card>
  );
}

function Contents({ policy }: { policy: Policy }) {
  const version = param("version") || policy.DefaultVersionId;
  const query = useQuery((signal) => getDocument(policy.Arn, version, signal), [policy.Arn, version]);
  const view = param("view") || "table";
  const switcher = (
    <Segmented
      label="View"
      value={view}
      onChange={(value) => setParams({ view: value })}
      options={[
        ["table", "Table"],
        ["json", "JSON"],
      ]}
    />
  );
  return (
    <>
      {version !== policy.DefaultVersionId && (
        <Notice
          action={<LinkButton href={withParams({ version: undefined })}>Show {policy.DefaultVersionId}</LinkButton>}
        >
          You are looking at {version}, which is not in effect.
        </Notice>
      )}
      <Card title="Statements" actions={switcher} flush={view === "table"}>
        <Loaded query={query} rows={3}>
          {(document) =>
            view === "table" ? (
              <Statements document={document} selected={Number.parseInt(param("statement"), 10)} />
            ) : (
              <CodeBlock text={indented(document)} label="Copy policy" />
            )
          }
        </Loaded>
      </Card>
      {query.data && (
        <Card
          title="Test this policy"
          description="Decides by this policy alone. To include all of a user's policies, test on the user's page."
        >
          <PolicyTester document={indented(query.data)} kind="identity" />
        </Card>
      )}
      <div class="columns">
        <HoldersCard policy={policy} />
        {!isBuiltIn(policy.Arn) && <VersionsCard policy={policy} shown={version} />}
      </div>
    </>
  );
}

export function PolicyPage({ name }: { name: string }) {
  const id = param("built-in") ? `arn:aws:iam::aws:policy/${name}` : name;
  const query = useQuery((signal) => getPolicy(id, signal), [id]);
  const found = query.error ? undefined : query.data;
  const actions = found && (
    <>
      <Menu items={policyItems(found)}>Actions</Menu>
      {!isBuiltIn(found.Arn) && (
        <Button
          kind="primary"
          icon={Pencil}
          needs={may("CreatePolicyVersion", found.Arn)}
          onClick={() => editPolicy(found).catch(toastError)}
        >
          Edit policy
        </Button>
      )}
    </>
  );
  return (
    <Page
      title={name}
      parents={[{ label: "Policies", href: href(["policies"]) }]}
      badges={found && <Badge>{isBuiltIn(found.Arn) ? "Built-in" : found.DefaultVersionId}</Badge>}
      description={found && <About entity={found} />}
      command={minikv(["policy", "show", id])}
      actions={actions}
    >
      <Details query={query}>{(policy) => <Contents policy={policy} />}</Details>
    </Page>
  );
}
