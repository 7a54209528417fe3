// One dialog creates a user, its permissions and its password or first key.
import { useState } from "preact/hooks";
import { listBuckets } from "../../lib/buckets";
import { minikv } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { signInName } from "../../lib/session";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Segmented } from "../../ui/Field";
import { Builder } from "./Builder";
import { useCreation } from "./creation";
import { checkedStatements, keyStatements, newGrant } from "./grants";
import { type AccessKey, arn, holderOf, iam, isFromLDAP, listGroups, type User } from "./iam";
import { showNewKey } from "./NewKey";
import { useLoginProfile } from "./Password";
import { attach, attachCommand, inlineCommand, policyOptions, putInline } from "./Permissions";
import { NameField } from "./PolicyDialog";
import { type Option, Picker } from "./parts";
import { documentOf, type Statement } from "./policy";

export const groupOptions = async (signal: AbortSignal): Promise<Option[]> =>
  (await listGroups(signal))
    .filter((g) => !isFromLDAP(g.GroupName))
    .map((g) => ({ value: g.GroupName, label: g.GroupName }));

const ownKeys = (name: string): Statement => ({
  Sid: "ManageOwnKeys",
  Effect: "Allow",
  Action: ["CreateAccessKey", "DeleteAccessKey", "GetAccessKeyLastUsed", "ListAccessKeys", "UpdateAccessKey"].map(
    (verb) => `iam:${verb}`,
  ),
  Resource: arn(`user/${name}`),
});

function CreateUser({ bucket, folder = "" }: { bucket?: string; folder?: string }) {
  const [name, setName] = useState("");
  const [mode, setMode] = useState<"folder" | "groups" | "policies">("folder");
  const [grants, setGrants] = useState([{ ...newGrant(bucket), folder, write: true }]);
  const [chosen, setChosen] = useState({ groups: [] as string[], policies: [] as string[] });
  const [managesKeys, setManagesKeys] = useState(false);
  const [credential, setCredential] = useState<"key" | "password">("key");
  const profile = useLoginProfile();
  const creation = useCreation();
  const withPassword = credential === "password";
  const groups = mode === "groups" ? chosen.groups : [];
  const policies = mode === "policies" ? chosen.policies : [];
  const buckets = useQuery(listBuckets, []).data;
  const inline = (known = buckets ?? []): [string, string][] =>
    Object.entries({
      "bucket-access": mode === "folder" ? checkedStatements(grants) : [],
      "bucket-kms-keys": mode === "folder" ? keyStatements(grants, known) : [],
      "own-keys": managesKeys && !withPassword ? [ownKeys(name)] : [],
    }).flatMap(([policy, statements]) => (statements.length > 0 ? [[policy, documentOf(statements)]] : []));
  const command = () => {
    const holder = { kind: "User", name } as const;
    return [
      minikv(["user", "add", name], { password: withPassword, temporary: withPassword && profile.temporary }),
      ...groups.map((group) => minikv(["group", "join", group, name])),
      ...policies.map((policy) => attachCommand(holder, policy)),
      ...inline().map(([policy, document]) => inlineCommand("put", holder, policy, document)),
    ];
  };
  const onSubmit = async () => {
    const documents = inline(buckets ?? (await listBuckets()));
    const login = withPassword && profile.request(name);
    await creation.removeHalfMade();
    const holder = holderOf((await iam<{ User: User }>("CreateUser", { UserName: name })).User);
    const finish = async () => {
      for (const GroupName of groups) await iam("AddUserToGroup", { GroupName, UserName: name });
      for (const policy of policies) await attach(holder, policy);
      for (const [policy, document] of documents) await putInline(holder, policy, document);
      if (login) {
        await iam("CreateLoginProfile", login);
        return;
      }
      const made = await iam<{ AccessKey: AccessKey }>("CreateAccessKey", { UserName: name });
      showNewKey(`The user ${name} was created`, made.AccessKey);
    };
    await creation.finishOrUndo(finish, () => iam("DeleteUser", { UserName: name, Force: true }));
  };
  return (
    <FormDialog
      title="Create user"
      submit="Create user"
      done={withPassword ? `The user was created, and signs in as ${signInName(name)}.` : undefined}
      wide
      command={command}
      onSubmit={onSubmit}
    >
      <NameField value={name} onChange={setName} />
      <div class="stack tight">
        <h3>Credentials</h3>
        <div>
          <Segmented
            label="Credentials"
            value={credential}
            onChange={setCredential}
            options={[
              ["key", "Access key"],
              ["password", "Password"],
            ]}
          />
        </div>
        <p class="hint">
          {withPassword
            ? "For a person, who signs in to this console and can create access keys there."
            : "For an application or an S3 client. The key also signs in to this console."}
        </p>
        {withPassword && profile.fields}
      </div>
      <div class="stack tight">
        <h3>Permissions</h3>
        <div>
          <Segmented
            label="Permissions"
            value={mode}
            onChange={setMode}
            options={[
              ["folder", "Bucket or folder"],
              ["groups", "Groups"],
              ["policies", "Policies"],
            ]}
          />
        </div>
        {mode === "folder" ? (
          <Builder value={grants} onChange={setGrants} withKeys />
        ) : (
          <Picker
            key={mode}
            label={mode === "groups" ? "Groups" : "Policies"}
            load={mode === "groups" ? groupOptions : policyOptions}
            value={chosen[mode]}
            onChange={(value) => setChosen({ ...chosen, [mode]: value })}
          />
        )}
      </div>
      {!withPassword && (
        <Checkbox
          label="Let the user manage its own access keys"
          hint="For example, to rotate them. New keys never have more permissions than the user."
          value={managesKeys}
          onChange={setManagesKeys}
        />
      )}
    </FormDialog>
  );
}

export const createUser = (bucket?: string, folder?: string) =>
  openDialog(<CreateUser bucket={bucket} folder={folder} />);
