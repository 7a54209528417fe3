import { LogIn } from "lucide";
import { useEffect, useState } from "preact/hooks";
import { ApiError, messageOf, storageKey } from "../lib/http";
import { navigate, route } from "../lib/router";
import { session, signIn, signInName, signOut, startOIDC } from "../lib/session";
import { Button } from "../ui/Button";
import { Dialog } from "../ui/Dialog";
import { Field, Input, Segmented } from "../ui/Field";
import { useNewPassword } from "../ui/NewPassword";
import { Notice } from "../ui/States";
import { Logo } from "./Logo";

/** Where a second window ends after a sign-in with the identity provider. It then closes itself. */
export const signedInRoute = "signed-in";

export const plaintextWarning =
  "This connection is not encrypted. Others on the network can read your credentials and data.";

/** Local sign-in is the default, so that nobody sends a local secret to the directory by accident. */
const rememberedMethod = () =>
  session().ldap && localStorage.getItem(storageKey("sign-in")) === "ldap" ? "ldap" : "local";

function SignInForm({ failure = "", again }: { failure?: string; again?: boolean }) {
  const { key_sign_in, key_sign_in_refusal, ldap, oidc, plaintext, user } = session();
  const [method, setMethod] = useState<"local" | "ldap">(rememberedMethod);
  const [name, setName] = useState(user?.sign_in ? signInName(user.name) : (user?.access_key ?? ""));
  const [password, setPassword] = useState("");
  const [mustReset, setMustReset] = useState(false);
  const chosen = useNewPassword();
  const [error, setError] = useState(failure);
  const [busy, setBusy] = useState(false);
  const fromProvider = route.value.path[0] === "sign-in";
  const viaLDAP = method === "ldap";

  const withPassword = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await signIn({
        user: name.trim(),
        password,
        ldap: viaLDAP,
        new_password: mustReset ? chosen.password() : undefined,
      });
      if (ldap) localStorage.setItem(storageKey("sign-in"), method);
      if (fromProvider) navigate("#/", { replace: true });
    } catch (e) {
      const temporary = e instanceof ApiError && e.code === "PasswordResetRequired";
      if (temporary) setMustReset(true);
      setError(temporary ? "" : messageOf(e));
    }
    setBusy(false);
  };
  /** Another name or method is another user, whose password may not be temporary. */
  const startOver =
    <T,>(set: (value: T) => void) =>
    (value: T) => {
      set(value);
      setMustReset(false);
    };
  const withProvider = async () => {
    // A second window keeps this page's forms and uploads alive.
    const target = again ? open("about:blank") : window;
    try {
      const back = again ? `#/${signedInRoute}` : (!fromProvider && location.hash) || "#/";
      if (!target) throw new Error("The browser blocked the sign-in window. Allow pop-ups for this page.");
      const url = await startOIDC(back);
      if (again) target.opener = null;
      target.location.href = url;
    } catch (e) {
      if (again) target?.close();
      setError(messageOf(e));
    }
  };
  return (
    <div class="stack">
      {plaintext && <Notice tone="warn">{plaintextWarning}</Notice>}
      {error && <Notice tone="bad">{error}</Notice>}
      {oidc && (
        <Button kind="primary" icon={LogIn} onClick={withProvider}>
          Sign in with {oidc.label}
        </Button>
      )}
      {oidc && key_sign_in && <p class="divider">or use a password</p>}
      {key_sign_in ? (
        <form class="stack" onSubmit={withPassword}>
          {ldap && (
            <div>
              <Segmented
                label="Kind of user"
                value={method}
                onChange={startOver<typeof method>(setMethod)}
                options={[
                  ["local", "Local user"],
                  ["ldap", "LDAP user"],
                ]}
              />
            </div>
          )}
          <Field label={viaLDAP ? "LDAP user name" : "User name or access key"}>
            <Input value={name} onChange={startOver<string>(setName)} autocomplete="username" required />
          </Field>
          <Field label={viaLDAP ? "LDAP password" : "Password or secret key"}>
            <Input type="password" value={password} onChange={setPassword} autocomplete="current-password" required />
          </Field>
          {mustReset && <Notice tone="info">Your password is temporary. Choose a new one.</Notice>}
          {mustReset && chosen.fields}
          <Button type="submit" kind={oidc ? "plain" : "primary"} busy={busy}>
            Sign in
          </Button>
        </form>
      ) : (
        <Notice tone={oidc ? "info" : "warn"} title="Sign-in with a password or an access key is disabled">
          <p>{key_sign_in_refusal}</p>
        </Notice>
      )}
    </div>
  );
}

export function SignInPage({ failure }: { failure: string }) {
  useEffect(() => {
    document.title = "Sign in · minikv";
    document.querySelector<HTMLElement>(".sign-in :is(button.primary, input)")?.focus();
  }, []);
  return (
    <main class="sign-in">
      <Logo />
      <div class="card stack">
        <div>
          <h1>Sign in</h1>
          <p class="muted">to the object store at {location.host}</p>
        </div>
        <SignInForm failure={failure} />
      </div>
      {/* Beside the LDAP form, this hint would invite sending root's secret to the directory. */}
      {session().key_sign_in && !session().ldap && (
        <p class="muted small">
          First time here? The root user's keys are MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD, or in credentials.json in
          the data directory.
        </p>
      )}
    </main>
  );
}

export function SignInDialog() {
  return (
    <Dialog
      title="Your session has ended"
      locked
      focus="[type=password]"
      footer={<Button onClick={signOut}>Sign out</Button>}
    >
      <p class="muted">Sign in again to continue. Your open forms and uploads are kept.</p>
      <SignInForm again />
    </Dialog>
  );
}
