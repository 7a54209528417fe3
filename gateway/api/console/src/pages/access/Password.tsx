// Passwords: an administrator sets or removes them, and users change their own.
import { useState } from "preact/hooks";
import { minikv } from "../../lib/command";
import { user as signedIn, signIn, signInName } from "../../lib/session";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { useNewPassword } from "../../ui/NewPassword";
import { Card } from "../../ui/Page";
import { iam, may, type User } from "./iam";

/** The fields with which an administrator sets a password, and the request that they give. */
export function useLoginProfile() {
  const { fields, password } = useNewPassword("Password");
  const [temporary, setTemporary] = useState(false);
  return {
    temporary,
    request: (UserName: string) => ({ UserName, Password: password(), PasswordResetRequired: temporary }),
    fields: (
      <>
        <div class="columns fields">{fields}</div>
        <Checkbox
          label="The user must choose a new one at the next sign-in"
          value={temporary}
          onChange={setTemporary}
        />
      </>
    ),
  };
}

function SetPassword({ user: { UserName, HasPassword } }: { user: User }) {
  const profile = useLoginProfile();
  return (
    <FormDialog
      title={`Set the password of ${UserName}`}
      submit="Set password"
      done="The password was set."
      command={minikv(["user", "password", "set", UserName], { temporary: profile.temporary })}
      onSubmit={() => iam(HasPassword ? "UpdateLoginProfile" : "CreateLoginProfile", profile.request(UserName))}
    >
      <p class="muted">
        {HasPassword
          ? "The sessions and share links from the old password end. Access keys keep working."
          : "The user also gets the policy IAMUserSelfService, with which it can create its own access keys."}
      </p>
      {profile.fields}
    </FormDialog>
  );
}

const RemovePassword = ({ name }: { name: string }) => (
  <FormDialog
    title={`Remove the password of ${name}?`}
    submit="Remove password"
    done="The password was removed."
    danger
    command={minikv(["user", "password", "remove", name])}
    onSubmit={() => iam("DeleteLoginProfile", { UserName: name })}
  >
    <p>The sessions and share links from this password end. Access keys keep working.</p>
  </FormDialog>
);

function ChangePassword() {
  const [old, setOld] = useState("");
  const { fields, password } = useNewPassword();
  const onSubmit = async () => {
    await iam("ChangePassword", { OldPassword: old, NewPassword: password() });
    // The change has ended this session too. If the sign-in fails, the next request asks for one.
    await signIn({ user: signInName(signedIn().name), password: password() }).catch(() => undefined);
  };
  return (
    <FormDialog
      title="Change your password"
      submit="Change password"
      done="Your password was changed."
      command={minikv(["user", "password", "change"])}
      onSubmit={onSubmit}
    >
      <p class="muted">Your other sessions and your share links end. Your access keys keep working.</p>
      <Field label="Old password">
        <Input type="password" value={old} onChange={setOld} autocomplete="current-password" required />
      </Field>
      {fields}
    </FormDialog>
  );
}

export const changePassword = () => openDialog(<ChangePassword />);

export function PasswordCard({ user }: { user: User }) {
  const { UserName, HasPassword, Arn } = user;
  const actions =
    signedIn().sign_in && Arn === signedIn().arn ? (
      <Button needs={may("ChangePassword", Arn)} onClick={changePassword}>
        Change password
      </Button>
    ) : (
      <>
        <Button
          needs={may(HasPassword ? "UpdateLoginProfile" : "CreateLoginProfile", Arn)}
          onClick={() => openDialog(<SetPassword user={user} />)}
        >
          Set password
        </Button>
        {HasPassword && (
          <Button needs={may("DeleteLoginProfile", Arn)} onClick={() => openDialog(<RemovePassword name={UserName} />)}>
            Remove password
          </Button>
        )}
      </>
    );
  return (
    <Card title="Console sign-in" actions={actions}>
      <p class="muted">
        {HasPassword
          ? `This user signs in as ${signInName(UserName)}, with a password.`
          : "This user has no password, and can sign in only with an access key."}
      </p>
    </Card>
  );
}
