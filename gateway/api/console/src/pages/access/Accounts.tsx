// Accounts (tenants), with their usage and quotas.
import { Building2, CircleCheck, CircleOff, Database, Gauge, KeyRound, Plus, Trash2 } from "lucide";
import { useState } from "preact/hooks";
import { admin, allPages } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, count, exactBytes, parseCapacity, plural } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { param, setParams, withParams } from "../../lib/router";
import { user } from "../../lib/session";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Card, Drawer, Page } from "../../ui/Page";
import { Empty, Notice } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { Badge, Copyable, Facts, Meter, Size, Time } from "../../ui/Values";
import { type AccessKey, iam, iamList } from "./iam";
import { showNewKey } from "./NewKey";
import { NameField } from "./PolicyDialog";
import { confirmDelete, List, NameLink } from "./parts";

interface Usage {
  Objects: number;
  Bytes: number;
  UploadBytes?: number;
  SnapshotBytes?: number;
  QuotaBytes?: number;
  QuotaObjects?: number;
}

type BucketUsage = Usage & { BucketName: string; Account?: string };

/** An account from the server's settings has neither a name nor a creation date. */
interface Stored {
  AccountId: string;
  AccountName?: string;
  CreateDate?: string;
  Status?: "Inactive";
}

type Account = Stored & Usage & { name: string; buckets: BucketUsage[] };

async function listAccounts(signal: AbortSignal): Promise<Account[]> {
  const [stored, buckets] = await Promise.all([
    iamList<Stored>("ListAccounts", "Accounts", {}, signal),
    allPages<BucketUsage>("usage/ListUsage", "Buckets", { All: true, MaxItems: 1000 }, signal),
  ]);
  const configured = [...new Set([user().account, ...buckets.flatMap((b) => b.Account ?? [])])]
    .filter((id) => !stored.some((a) => a.AccountId === id))
    .map((AccountId): Stored => ({ AccountId }));
  return Promise.all(
    [...configured, ...stored].map(async (account) => {
      const id = account.AccountId;
      const usage = await admin<{ Account: Usage }>("usage/ListUsage", { AccountName: id, MaxItems: 1 }, signal);
      const name = account.AccountName ?? (id === user().account ? "Root account" : id);
      return { ...account, ...usage.Account, name, buckets: buckets.filter((b) => b.Account === id) };
    }),
  );
}

/** The bytes that count toward a quota. */
const used = (usage: Usage): number => usage.Bytes + (usage.UploadBytes ?? 0) + (usage.SnapshotBytes ?? 0);

function Quota({ usage, of }: { usage: Usage; of: string }) {
  const { QuotaBytes: size, QuotaObjects: objects } = usage;
  if (!size && !objects) return <span class="muted">None</span>;
  const share = Math.max(used(usage) / (size || Infinity), usage.Objects / (objects || Infinity));
  const limits = [size && bytes(size), objects && plural(objects, "object")].filter(Boolean).join(", ");
  return (
    <div class="row wrap access-quota">
      <Meter value={share} max={1} label={`Quota of ${of}`} warn />
      <span class="muted small">
        {Math.round(share * 100)}% of {limits}
      </span>
    </div>
  );
}

function SetQuota({ usage }: { usage: Account | BucketUsage }) {
  const [size, setSize] = useState(usage.QuotaBytes ? exactBytes(usage.QuotaBytes) : "");
  const [objects, setObjects] = useState(String(usage.QuotaObjects ?? ""));
  const [bucket, account] = "BucketName" in usage ? [usage.BucketName] : [undefined, usage.AccountId];
  const limits = () => ({ Bytes: size.trim() ? parseCapacity(size) : 0, Objects: Number(objects) });
  const command = () => {
    const { Bytes, Objects } = limits();
    const words = [...(bucket ? [bucket] : []), ...(Bytes ? [exactBytes(Bytes).replace(" ", "")] : [])];
    return minikv(["quota", Bytes || Objects ? "set" : "remove", ...words], { account, objects: Objects || undefined });
  };
  return (
    <FormDialog
      title={`Quota of ${"BucketName" in usage ? usage.BucketName : usage.name}`}
      submit="Save quota"
      done="The quota was saved."
      command={command}
      onSubmit={async () => admin("usage/PutQuota", { BucketName: bucket, AccountName: account, ...limits() })}
    >
      <p class="muted">Writes that would exceed the quota are refused. Leave a field empty for no limit.</p>
      <div class="columns fields">
        <Field label="Size" hint={`In use: ${bytes(used(usage))}`}>
          <Input value={size} onChange={setSize} placeholder="500 GiB" />
        </Field>
        <Field label="Objects" hint={`In use: ${count(usage.Objects)}, with all versions`}>
          <Input type="number" min={1} value={objects} onChange={setObjects} />
        </Field>
      </div>
    </FormDialog>
  );
}

function CreateAccount() {
  const [name, setName] = useState("");
  const onSubmit = async () => {
    const made = await iam<{ AccessKey: AccessKey }>("CreateAccount", { AccountName: name });
    showNewKey(`The account ${name} was created`, made.AccessKey);
  };
  return (
    <FormDialog
      title="Create account"
      submit="Create account"
      command={minikv(["account", "add", name])}
      onSubmit={onSubmit}
    >
      <NameField
        value={name}
        onChange={setName}
        hint="You get an access key for the account's root user, who manages its buckets and users."
      />
    </FormDialog>
  );
}

function ChangeSuspension({ account: { name, Status } }: { account: Account }) {
  const verb = Status ? "Enable" : "Suspend";
  return (
    <FormDialog
      title={`${verb} the account ${name}?`}
      submit={`${verb} account`}
      done={`The account ${name} was ${Status ? "enabled" : "suspended"}.`}
      danger={!Status}
      command={minikv(["account", Status ? "enable" : "disable", name])}
      onSubmit={() => iam("UpdateAccountStatus", { AccountName: name, Status: Status ? "Active" : "Inactive" })}
    >
      <p>
        {Status
          ? "Its access keys and the links that they have signed work again, so disable a leaked key first."
          : "Its keys, passwords, sessions and links stop working at once. Nothing is deleted, and what is public stays so."}
      </p>
    </FormDialog>
  );
}

function accountItems(account: Account): MenuItem[] {
  const { AccountName, name } = account;
  const quota = { label: "Set quota", icon: Gauge, run: () => openDialog(<SetQuota usage={account} />) };
  if (!AccountName) return [quota];
  const onSubmit = async () => {
    const made = await iam<{ AccessKey: AccessKey }>("CreateAccountAccessKey", { AccountName });
    showNewKey("The access key was created", made.AccessKey);
  };
  const newKey = () =>
    openDialog(
      <FormDialog
        title={`Create a root key for ${name}`}
        submit="Create key"
        command={minikv(["account", "key", name])}
        onSubmit={onSubmit}
      >
        <p>The key can do everything in the account. Existing keys stay valid.</p>
      </FormDialog>,
    );
  const remove = () =>
    confirmDelete({
      noun: "account",
      name,
      warning: "Its root keys and KMS keys are deleted. Its users, groups, roles and policies must be deleted first.",
      command: minikv(["account", "remove", name]),
      run: () => iam("DeleteAccount", { AccountName }),
    });
  const unavailable =
    account.buckets.length > 0 ? "The account still has buckets. Its users must delete them first." : undefined;
  return [
    quota,
    { label: "Create root key", icon: KeyRound, run: newKey },
    {
      label: account.Status ? "Enable" : "Suspend",
      icon: account.Status ? CircleCheck : CircleOff,
      run: () => openDialog(<ChangeSuspension account={account} />),
    },
    { label: "Delete", icon: Trash2, danger: true, unavailable, run: remove },
  ];
}

const bucketColumns: Column<BucketUsage>[] = [
  { title: "Name", cell: (b) => <NameLink icon={Database}>{b.BucketName}</NameLink> },
  { title: "Objects", numeric: true, cell: (b) => count(b.Objects) },
  { title: "Size", numeric: true, cell: (b) => <Size value={used(b)} /> },
  { title: "Quota", cell: (b) => <Quota usage={b} of={b.BucketName} /> },
  {
    title: "",
    cell: (b) => (
      <Button
        kind="quiet"
        icon={Gauge}
        label={`Set the quota of ${b.BucketName}`}
        onClick={() => openDialog(<SetQuota usage={b} />)}
      />
    ),
  },
];

function AccountDrawer({ account }: { account: Account }) {
  return (
    <Drawer
      title={account.name}
      actions={<Menu label="Actions for this account" items={accountItems(account)} />}
      onClose={() => setParams({ account: undefined })}
    >
      <Facts
        rows={[
          ["Account ID", <Copyable value={account.AccountId} label="account ID" />],
          account.CreateDate
            ? ["Created", <Time value={account.CreateDate} />]
            : ["Defined in", "The server's settings"],
          ["Usage", `${bytes(account.Bytes)} in ${plural(account.Objects, "object")}`],
          !!account.UploadBytes && ["Incomplete uploads", bytes(account.UploadBytes)],
          !!account.SnapshotBytes && ["Snapshots", bytes(account.SnapshotBytes)],
          ["Quota", <Quota usage={account} of={account.name} />],
        ]}
      />
      <Card title="Buckets" flush>
        <Table
          label="Buckets"
          columns={bucketColumns}
          rows={account.buckets}
          rowKey={(b) => b.BucketName}
          empty={
            <Empty icon={Database} title="No buckets">
              The account's own users create them.
            </Empty>
          }
        />
      </Card>
    </Drawer>
  );
}

const columns: Column<Account>[] = [
  {
    title: "Name",
    sort: (a) => a.name.toLowerCase(),
    cell: (a) => (
      <div class="row wrap">
        <NameLink icon={Building2} to={withParams({ account: a.AccountId })}>
          {a.name}
        </NameLink>
        {a.AccountId === user().account && <Badge tone="info">Yours</Badge>}
        {a.Status && <Badge tone="warn">Suspended</Badge>}
      </div>
    ),
  },
  { title: "Account ID", optional: true, cell: (a) => <code>{a.AccountId}</code> },
  { title: "Buckets", numeric: true, sort: (a) => a.buckets.length, cell: (a) => count(a.buckets.length) },
  { title: "Objects", numeric: true, optional: true, sort: (a) => a.Objects, cell: (a) => count(a.Objects) },
  { title: "Size", numeric: true, sort: used, cell: (a) => <Size value={used(a)} /> },
  { title: "Quota", cell: (a) => <Quota usage={a} of={a.name} /> },
  { title: "", cell: (a) => <Menu label={`Actions for ${a.name}`} items={accountItems(a)} /> },
];

export function Accounts() {
  const query = useQuery(listAccounts, []);
  const opened = query.data?.find((a) => a.AccountId === param("account"));
  const create = (
    <Button kind="primary" icon={Plus} needs="root" onClick={() => openDialog(<CreateAccount />)}>
      Create account
    </Button>
  );
  return (
    <Page
      title="Accounts"
      description="Tenants of the store. Each has its own buckets, users and policies."
      command={[minikv(["account", "list"]), minikv(["usage"], { all: true })]}
      actions={create}
    >
      <List
        label="Accounts"
        query={query}
        columns={columns}
        rowKey={(a) => a.AccountId}
        selected={opened?.AccountId}
        text={(a) => `${a.name} ${a.AccountId}`}
      />
      {query.data?.length === 1 && (
        <Notice title="Yours is the only account">
          Create one for each team or customer that should manage its own buckets and users. Nobody, not even you, can
          read another account's objects unless that account allows it or you create a root key for it.
        </Notice>
      )}
      {opened && <AccountDrawer account={opened} />}
    </Page>
  );
}
