// The access keys of all users and, for the store's root, of all accounts.
import { KeyRound } from "lucide";
import { minikv } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { user } from "../../lib/session";
import { Menu } from "../../ui/Menu";
import { Page } from "../../ui/Page";
import { Empty } from "../../ui/States";
import type { Column } from "../../ui/Table";
import { Badge, Copyable, Status } from "../../ui/Values";
import { type AccessKey, arn, iamList } from "./iam";
import { isUsable, KeyStatus, keyItems, lastUse } from "./Keys";
import { described, List } from "./parts";

interface OwnedKey extends AccessKey {
  /** Absent for the root of an account. */
  UserName?: string;
  AccountId?: string;
  AccountName?: string;
  OwnerDisabled?: boolean;
  /** Whether the server's settings define the key. */
  Configured?: boolean;
}

function actions(key: OwnedKey) {
  const { UserName: name = "", AccountId } = key;
  if (key.Configured) return <Badge>In the server's settings</Badge>;
  // Without a user's name, the request would be about the keys of the signed-in user.
  if (!name && !user().account_root) return null;
  const account = AccountId === user().account ? undefined : AccountId;
  const owner = { name, account, arn: arn(name ? `user/${name}` : "root") };
  return <Menu label={`Actions for ${key.AccessKeyId}`} items={keyItems(owner, key)} />;
}

const columns: Column<OwnedKey>[] = [
  {
    title: "Access key",
    width: 230,
    cell: (key) => <Copyable value={key.AccessKeyId} label={`access key ${key.AccessKeyId}`} />,
  },
  { title: "Account", sort: (key) => key.AccountName ?? "", cell: (key) => key.AccountName },
  { title: "User", sort: (key) => key.UserName ?? "", cell: (key) => key.UserName ?? <span class="muted">Root</span> },
  { title: "Description", optional: true, cell: (key) => described(key.Description) },
  {
    title: "Status",
    cell: (key) =>
      key.OwnerDisabled && isUsable(key) ? <Status tone="warn">Owner disabled</Status> : <KeyStatus accessKey={key} />,
  },
  lastUse,
  { title: "", cell: actions },
];

export function AllKeys() {
  const query = useQuery((signal) => iamList<OwnedKey>("ListAllAccessKeys", "AccessKeyMetadata", {}, signal), []);
  return (
    <Page
      title="All keys"
      description="Find a leaked key, or those that nobody uses. The last use can lag by an hour."
      command={minikv(["key", "list"], { all: true })}
    >
      <List
        label="Keys"
        query={query}
        columns={columns}
        rowKey={(key) => key.AccessKeyId}
        text={(key) => [key.AccessKeyId, key.AccountName, key.UserName, key.Description].join(" ")}
        empty={<Empty icon={KeyRound} title="No access keys" />}
      />
    </Page>
  );
}
