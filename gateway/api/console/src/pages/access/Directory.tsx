// Users and groups of the LDAP directory.
import { BookUser } from "lucide";
import { useState } from "preact/hooks";
import { visible } from "../../lib/format";
import { session, user } from "../../lib/session";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { Card } from "../../ui/Page";
import { Copyable, Facts } from "../../ui/Values";
import { arn, may } from "./iam";
import { attach, attachCommand, policyOptions } from "./Permissions";
import { Picker } from "./parts";

interface Props {
  kind: "User" | "Group";
}

function AddFromDirectory({ kind }: Props) {
  const [entry, setEntry] = useState("");
  const [policies, setPolicies] = useState<string[]>([]);
  const holder = { kind, name: `ldap:${entry.trim()}`, arn: "" };
  const required = () => {
    if (policies.length === 0) throw new Error("Choose one or more policies.");
    return policies;
  };
  const onSubmit = async () => {
    for (const policy of required()) await attach(holder, policy);
  };
  return (
    <FormDialog
      title={`Give access to an LDAP ${kind.toLowerCase()}`}
      submit="Attach policies"
      done="The policies were attached."
      command={() => required().map((policy) => attachCommand(holder, policy))}
      onSubmit={onSubmit}
    >
      <Field label={kind === "User" ? "Login or DN" : "DN of the group"}>
        <Input
          value={entry}
          onChange={setEntry}
          placeholder={kind === "User" ? undefined : "cn=dev,ou=groups,dc=example,dc=org"}
          required
        />
      </Field>
      <Picker label="Policies" load={policyOptions} value={policies} onChange={setPolicies} />
    </FormDialog>
  );
}

export const AddFromDirectoryButton = ({ kind }: Props) =>
  session().ldap && user().root_account ? (
    <Button
      icon={BookUser}
      needs={may(`Attach${kind}Policy`, arn(`${kind.toLowerCase()}/*`))}
      onClick={() => openDialog(<AddFromDirectory kind={kind} />)}
    >
      Add from LDAP
    </Button>
  ) : null;

export const DirectoryCard = ({ dn, login }: { dn: string; login?: string }) => (
  <Card
    title="LDAP directory"
    description={
      login
        ? "The directory has this user's password and groups."
        : "The members come from the directory. They are listed here once they have signed in."
    }
  >
    <Facts rows={[["DN", <Copyable value={dn} label="DN" />], !!login && ["Login", visible(login)]]} />
  </Card>
);
