// Access keys: of a user, or of whoever is signed in.
import { CircleCheck, CircleOff, FileLock2, KeyRound, Plus, Trash2 } from "lucide";
import { useState } from "preact/hooks";
import { minikv } from "../../lib/command";
import { exactTime } from "../../lib/format";
import { useRefusal } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { session, user } from "../../lib/session";
import { Button, LinkButton } from "../../ui/Button";
import { Dialog, FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input, Select } from "../../ui/Field";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { runAction } from "../../ui/Toast";
import { Badge, Copyable, Facts, Status, Time } from "../../ui/Values";
import { newGrant } from "./grants";
import { type AccessKey, iam, keysOf, may } from "./iam";
import { showNewKey } from "./NewKey";
import { type Draft, DraftField, textOf } from "./PolicyDialog";
import { confirmDelete, created, described } from "./parts";
import { withInput } from "./policy";
import { Statements } from "./Statements";

/** An empty name is the signed-in user. */
interface Owner {
  name: string;
  arn: string;
  /** The ID of the key's account, if that is not the signed-in one. */
  account?: string;
}

const lifetimes: [string, string][] = [
  ["", "Never"],
  ["1", "In 1 day"],
  ["7", "In 7 days"],
  ["30", "In 30 days"],
  ["90", "In 90 days"],
  ["365", "In 1 year"],
];

const keyCommand = (verb: string, { name }: Owner, flags = {}) => minikv(["key", verb, ...(name ? [name] : [])], flags);

function CreateKey({ owner }: { owner: Owner }) {
  const [description, setDescription] = useState("");
  const [days, setDays] = useState("");
  const [restricted, setRestricted] = useState(false);
  const [draft, setDraft] = useState<Draft>([newGrant()]);
  const command = () => {
    const flags = { description: description || undefined, expires: days ? `${days}d` : undefined };
    if (!restricted) return keyCommand("add", owner, flags);
    return withInput(keyCommand("add", owner, { ...flags, policy: "-" }), textOf(draft));
  };
  const onSubmit = async () => {
    const PolicyDocument = restricted ? textOf(draft) : undefined;
    if (PolicyDocument === "") throw new Error("The policy is empty. Write one, or do not restrict the key.");
    const request = {
      UserName: owner.name,
      Description: description,
      DurationSeconds: Number(days) * 86400,
      PolicyDocument,
    };
    showNewKey(
      "The access key was created",
      (await iam<{ AccessKey: AccessKey }>("CreateAccessKey", request)).AccessKey,
    );
  };
  return (
    <FormDialog
      title={owner.name ? `Create an access key for ${owner.name}` : "Create an access key"}
      submit="Create key"
      wide={restricted}
      command={command}
      onSubmit={onSubmit}
    >
      <div class="columns fields">
        <Field label="Description">
          <Input value={description} onChange={setDescription} placeholder="What uses this key" />
        </Field>
        <Field label="Expires">
          <Select value={days} onChange={setDays} options={lifetimes} />
        </Field>
      </div>
      <Checkbox
        label="Restrict the key"
        hint="It may then do only what both its user and this policy allow."
        value={restricted}
        onChange={setRestricted}
      />
      {restricted && <DraftField value={draft} onChange={setDraft} />}
    </FormDialog>
  );
}

const isExpired = (key: AccessKey) => !!key.Expiration && new Date(key.Expiration) < new Date();
export const isUsable = (key: AccessKey): boolean => key.Status === "Active" && !isExpired(key);

export function keyItems(
  owner: Owner,
  { AccessKeyId, Status: status, PolicyDocument }: AccessKey,
): (MenuItem | false)[] {
  const key = { UserName: owner.name, AccountName: owner.account, AccessKeyId };
  const active = status === "Active";
  const unavailable =
    AccessKeyId === user().access_key ? "You signed in with this key. Sign in with another one first." : undefined;
  const remove = () =>
    confirmDelete({
      noun: "key",
      name: AccessKeyId,
      warning: "Clients that use this key lose access at once, and links that it signed stop working.",
      command: minikv(["key", "remove", AccessKeyId]),
      run: () => iam("DeleteAccessKey", key),
    });
  const showPolicy = () =>
    openDialog(
      <Dialog title={`The policy that restricts ${AccessKeyId}`} wide>
        <Card flush>
          <Statements document={PolicyDocument ?? ""} />
        </Card>
      </Dialog>,
    );
  return [
    !!PolicyDocument && { label: "Show restriction", icon: FileLock2, run: showPolicy },
    {
      label: active ? "Disable" : "Enable",
      icon: active ? CircleOff : CircleCheck,
      needs: may("UpdateAccessKey", owner.arn),
      unavailable,
      command: minikv(["key", active ? "disable" : "enable", AccessKeyId]),
      run: () =>
        runAction(
          () => iam("UpdateAccessKey", { ...key, Status: active ? "Inactive" : "Active" }),
          `The key was ${active ? "disabled" : "enabled"}.`,
        ),
    },
    { label: "Delete", icon: Trash2, danger: true, needs: may("DeleteAccessKey", owner.arn), unavailable, run: remove },
  ];
}

export const KeyStatus = ({ accessKey }: { accessKey: AccessKey }) =>
  isUsable(accessKey) ? (
    <Status tone="good">Active</Status>
  ) : (
    <Status tone="warn">{isExpired(accessKey) ? "Expired" : "Disabled"}</Status>
  );

export const lastUse: Column<AccessKey> = {
  title: "Last use",
  sort: (key) => key.LastUsedDate ?? "",
  cell: ({ LastUsedDate, NotUsedSince }) =>
    LastUsedDate ? (
      <Time value={LastUsedDate} />
    ) : (
      <span class="muted">{NotUsedSince ? `Not used since ${exactTime(NotUsedSince)}` : "Unknown"}</span>
    ),
};

const CreateButton = ({ owner, kind }: { owner: Owner; kind?: "primary" }) => (
  <Button
    kind={kind}
    icon={Plus}
    needs={may("CreateAccessKey", owner.arn)}
    onClick={() => openDialog(<CreateKey owner={owner} />)}
  >
    Create access key
  </Button>
);

function KeyTable({ owner }: { owner: Owner }) {
  const query = useQuery((signal) => keysOf(owner.name, signal), [owner]);
  const columns: Column<AccessKey>[] = [
    {
      title: "Access key",
      cell: (key) => (
        <div class="row wrap">
          <Copyable value={key.AccessKeyId} label={`access key ${key.AccessKeyId}`} />
          {key.PolicyDocument && <Badge icon={FileLock2}>Restricted</Badge>}
          {key.AccessKeyId === user().access_key && <Badge tone="info">Signed in</Badge>}
        </div>
      ),
    },
    { title: "Description", cell: (key) => described(key.Description) },
    { title: "Status", cell: (key) => <KeyStatus accessKey={key} /> },
    lastUse,
    {
      title: "Expires",
      sort: (key) => key.Expiration ?? "never",
      cell: (key) => (key.Expiration ? <Time value={key.Expiration} /> : <span class="muted">Never</span>),
    },
    created((key) => key.CreateDate),
    { title: "", cell: (key) => <Menu label={`Actions for ${key.AccessKeyId}`} items={keyItems(owner, key)} /> },
  ];
  const empty = (
    <Empty
      icon={KeyRound}
      title="No access keys"
      action={<CreateButton owner={owner} />}
      command={keyCommand("add", owner)}
    >
      Give each application a key of its own, so that you can restrict or revoke it separately.
    </Empty>
  );
  return (
    <Loaded query={query} rows={2}>
      {(rows) => (
        <Table label="Access keys" columns={columns} rows={rows} rowKey={(k) => k.AccessKeyId} empty={empty} />
      )}
    </Loaded>
  );
}

export const KeysCard = ({ owner }: { owner: Owner }) => (
  <Card title="Access keys" actions={<CreateButton owner={owner} />} flush>
    <KeyTable owner={owner} />
  </Card>
);

export function OwnKeys() {
  const owner = { name: "", arn: user().arn };
  const isRole = user().kind === "role";
  const mayListAll = useRefusal(may("ListAllAccessKeys", "*")) === "";
  const configured = user().account_root ? " Keys from the server's settings are not listed." : "";
  return (
    <Page
      title="Access keys"
      description={`Keys that act as you, with your permissions.${configured}`}
      command={keyCommand("list", owner)}
      actions={
        <>
          {mayListAll && <LinkButton href={href(["keys", "all"])}>Keys of all users</LinkButton>}
          {!isRole && <CreateButton owner={owner} kind="primary" />}
        </>
      }
    >
      <Card flush>
        {isRole ? (
          <Empty icon={KeyRound} title="A role has no access keys">
            You signed in with temporary credentials. To give an application a key, create a user for it.
          </Empty>
        ) : (
          <KeyTable owner={owner} />
        )}
      </Card>
      <Card title="Connection" description="What an S3 client needs besides a key.">
        <Facts
          rows={[
            ["S3 endpoint", <Copyable value={session().s3_url} label="endpoint" />],
            ["Region", <Copyable value={session().region} label="region" />],
            ["Addressing", "Path style"],
            ["Your ARN", <Copyable value={user().arn} label="ARN" />],
          ]}
        />
      </Card>
    </Page>
  );
}
