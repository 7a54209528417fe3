// Named keys for SSE-KMS, and the key ring that protects stored secrets.
import { CircleCheck, CircleOff, Copy, KeySquare, LockKeyholeOpen, Plus, RefreshCw } from "lucide";
import { useState } from "preact/hooks";
import { admin } from "../../lib/admin";
import { copyText } from "../../lib/clipboard";
import { minikv } from "../../lib/command";
import { count } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { user } from "../../lib/session";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { runAction, toast, toastError } from "../../ui/Toast";
import { Badge, Status, Time } from "../../ui/Values";
import { anyKMSKey } from "./iam";
import { NameField } from "./PolicyDialog";
import { created, described, NameLink, Names } from "./parts";

interface NamedKey {
  KeyId: string;
  Name: string;
  Arn: string;
  Description?: string;
  Enabled: boolean;
  CreationDate: string;
}

function CreateKey() {
  const [name, setName] = useState("");
  const [description, setDescription] = useState("");
  return (
    <FormDialog
      title="Create a KMS key"
      submit="Create key"
      done={`The key ${name} was created.`}
      command={minikv(["kms", "add", name], { description: description || undefined })}
      onSubmit={() => admin("kms/CreateKey", { Name: name, Description: description })}
    >
      <NameField value={name} onChange={setName} hint="A key can be disabled, but never renamed or deleted." />
      <Field label="Description">
        <Input value={description} onChange={setDescription} />
      </Field>
    </FormDialog>
  );
}

function keyItems({ KeyId, Name, Arn, Enabled }: NamedKey): MenuItem[] {
  const disable = () =>
    openDialog(
      <FormDialog
        title={`Disable the key ${Name}?`}
        submit="Disable key"
        done={`The key ${Name} was disabled.`}
        danger
        command={minikv(["kms", "disable", Name])}
        onSubmit={() => admin("kms/DisableKey", { KeyId })}
      >
        <p>Nobody can read or write the objects that this key encrypts until you enable it again.</p>
      </FormDialog>,
    );
  return [
    { label: "Copy ARN", icon: Copy, run: () => copyText(Arn).then(() => toast("The ARN was copied."), toastError) },
    Enabled
      ? {
          label: "Disable",
          icon: CircleOff,
          danger: true,
          needs: { action: "kms:DisableKey", resource: Arn },
          run: disable,
        }
      : {
          label: "Enable",
          icon: CircleCheck,
          needs: { action: "kms:EnableKey", resource: Arn },
          command: minikv(["kms", "enable", Name]),
          run: () => runAction(() => admin("kms/EnableKey", { KeyId }), `The key ${Name} was enabled.`),
        },
  ];
}

const keyColumns: Column<NamedKey>[] = [
  { title: "Name", sort: (k) => k.Name.toLowerCase(), cell: (k) => <NameLink icon={KeySquare}>{k.Name}</NameLink> },
  {
    title: "Status",
    cell: (k) => <Status tone={k.Enabled ? "good" : "warn"}>{k.Enabled ? "Enabled" : "Disabled"}</Status>,
  },
  { title: "Description", cell: (k) => described(k.Description) },
  { title: "Key ID", optional: true, cell: (k) => <code>{k.KeyId}</code> },
  created((k) => k.CreationDate),
  { title: "", cell: (k) => <Menu label={`Actions for ${k.Name}`} items={keyItems(k)} /> },
];

interface RingKey {
  Number: number;
  CreatedMs: number;
  Opens: boolean;
  LockedBy: string[] | null;
  Secrets: number;
  DataKeys: number;
}

function Rotate({ locked }: { locked: boolean }) {
  const [lost, setLost] = useState(false);
  return (
    <FormDialog
      title="Rotate the key ring"
      submit="Rotate"
      done="The key ring was rotated."
      danger={lost}
      confirm={lost ? "lost" : undefined}
      command={minikv(["keyring", "rotate"], { lost })}
      onSubmit={() => admin("keyring/RotateKeyring", { Lost: lost })}
    >
      <p>
        A new key encrypts all new secrets, and stored ones are re-encrypted within minutes. The old key is deleted
        after 36 hours. Objects are not rewritten.
      </p>
      {locked && (
        <Checkbox
          label="The secret that unlocks the key ring is lost for good"
          hint="Existing access keys and encrypted objects stay unusable, and new ones can be created."
          value={lost}
          onChange={setLost}
        />
      )}
    </FormDialog>
  );
}

function Unlock() {
  const [secret, setSecret] = useState("");
  const onSubmit = async () => {
    const { UnlockedKeys } = await admin<{ UnlockedKeys: number }>("keyring/UnlockKeyring", { Secret: secret.trim() });
    toast(UnlockedKeys > 0 ? "The key ring was unlocked." : "The key ring was already unlocked.");
  };
  return (
    <FormDialog
      title="Unlock the key ring"
      submit="Unlock"
      command={minikv(["keyring", "unlock", "previous-secret.txt"])}
      onSubmit={onSubmit}
    >
      <Field
        label="Previous secret"
        hint="The cluster-secret, or the contents of ring.key, that protected the key ring before. Afterwards the current secrets unlock it too."
      >
        <Input type="password" value={secret} onChange={setSecret} required />
      </Field>
    </FormDialog>
  );
}

function KeyRingCard() {
  const query = useQuery((s) => admin<{ Trouble?: string; Keys: RingKey[] }>("keyring/GetKeyring", {}, s), []);
  const locked = !!query.data?.Keys.some((k) => !k.Opens);
  const newest = query.data?.Keys.at(-1);
  const columns: Column<RingKey>[] = [
    {
      title: "Key",
      cell: (k) => (
        <div class="row">
          <NameLink icon={KeySquare}>Key {k.Number}</NameLink>
          {k === newest && <Badge tone="info">Current</Badge>}
        </div>
      ),
    },
    {
      title: "Status",
      cell: (k) => <Status tone={k.Opens ? "good" : "bad"}>{k.Opens ? "Unlocked" : "Locked"}</Status>,
    },
    { title: "Protected by", cell: (k) => <Names names={k.LockedBy ?? []} /> },
    { title: "Secrets", numeric: true, cell: (k) => count(k.Secrets) },
    { title: "Data keys", numeric: true, cell: (k) => count(k.DataKeys) },
    { title: "Created", optional: true, cell: (k) => <Time value={k.CreatedMs} /> },
  ];
  const actions = (
    <>
      <Button kind={locked ? "primary" : "plain"} icon={LockKeyholeOpen} onClick={() => openDialog(<Unlock />)}>
        Unlock
      </Button>
      <Button icon={RefreshCw} onClick={() => openDialog(<Rotate locked={locked} />)}>
        Rotate
      </Button>
    </>
  );
  return (
    <Card
      title="Key ring"
      description="Encrypts the secret access keys and the objects' data keys in the metadata. Back up what protects it, apart from the data."
      actions={actions}
      flush
    >
      <Loaded query={query} rows={2}>
        {({ Trouble, Keys }) => (
          <>
            {Trouble && (
              <Notice tone="bad" title="Stored secrets cannot be used">
                {Trouble}
              </Notice>
            )}
            <Table
              label="Key ring"
              columns={columns}
              rows={Keys.toReversed()}
              rowKey={(k) => k.Number}
              empty={
                <Empty icon={KeySquare} title="No keys yet">
                  The first one is created with the first access key or encrypted object.
                </Empty>
              }
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function Encryption() {
  const query = useQuery(async (signal) => (await admin<{ Keys: NamedKey[] }>("kms/ListKeys", {}, signal)).Keys, []);
  const create = (
    <Button
      kind="primary"
      icon={Plus}
      needs={{ action: "kms:CreateKey", resource: anyKMSKey() }}
      onClick={() => openDialog(<CreateKey />)}
    >
      Create KMS key
    </Button>
  );
  const empty = (
    <Empty icon={KeySquare} title="No KMS keys" action={create} command={minikv(["kms", "add", "invoices"])}>
      Buckets can be encrypted without one. A key of your own lets you decide who can decrypt, and revoke that at once.
    </Empty>
  );
  return (
    <Page
      title="Encryption"
      description="The keys that encrypt objects and stored secrets. Turn encryption on in a bucket's settings."
      command={[minikv(["kms", "list"]), ...(user().root ? [minikv(["keyring", "status"])] : [])]}
      actions={create}
    >
      <Card title="KMS keys" description="Named keys for server-side encryption (SSE-KMS)." flush>
        <Loaded query={query} rows={2}>
          {(rows) => <Table label="KMS keys" columns={keyColumns} rows={rows} rowKey={(k) => k.KeyId} empty={empty} />}
        </Loaded>
      </Card>
      {user().root && <KeyRingCard />}
    </Page>
  );
}
