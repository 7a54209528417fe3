// Who is signed in, and what the server says about itself.
import { signal } from "@preact/signals";
import { awaitingSignIn, jsonBody, send, storageKey } from "./http";

export interface User {
  name: string;
  arn: string;
  account: string;
  kind: "root" | "user" | "role" | "dev";
  root: boolean;
  account_root: boolean;
  /** Whether the user is in the account of the store's root user. */
  root_account: boolean;
  access_key?: string;
  sign_in?: "password" | "ldap";
  expires?: string;
}

export interface Session {
  user: User | null;
  key_sign_in: boolean;
  key_sign_in_refusal?: string;
  plaintext: boolean;
  ldap: boolean;
  /** Whether the gateway serves the Iceberg catalog. */
  iceberg: boolean;
  oidc: { label: string } | null;
  s3_url: string;
  rest_url: string;
  region: string;
  version: string;
}

export const currentSession = signal<Session | undefined>(undefined);

/** The session, for code that runs inside the frame. */
export const session = (): Session => currentSession.value as Session;
export const user = (): User => session().user as User;

async function accept(response: Response): Promise<void> {
  const next = (await response.json()) as Session;
  const previous = currentSession.value?.user;
  // Open forms and waiting requests belong to the previous user, and must not run as another one.
  if (previous && next.user && previous.arn !== next.user.arn) return location.reload();
  if (previous && !next.user) return;
  currentSession.value = next;
  const waiting = awaitingSignIn.value;
  awaitingSignIn.value = [];
  for (const resume of waiting) resume();
}

export const loadSession = async (): Promise<void> => accept(await send("session"));

/** Makes the other tabs load the session. */
export const announceSignIn = (): void => localStorage.setItem(storageKey("signed-in"), String(Date.now()));

interface SignIn {
  /** A user name or an access key. */
  user: string;
  password: string;
  ldap?: boolean;
  new_password?: string;
}

/** What a user of the signed-in account types as its name. */
export const signInName = (name: string): string => (user().root_account ? name : `${user().account}/${name}`);

export async function signIn(form: SignIn): Promise<void> {
  await accept(await send("session", jsonBody(form)));
  announceSignIn();
}

/** Returns the address of the identity provider's sign-in page. */
export async function startOIDC(returnTo: string): Promise<string> {
  return ((await (await send("oidc/start", jsonBody({ return_to: returnTo }))).json()) as { url: string }).url;
}

export async function signOut(): Promise<void> {
  // The cookie is useless without the proof, so signing out works even if the server is down.
  await send("session", { method: "DELETE" }).catch(() => undefined);
  localStorage.removeItem(storageKey("proof"));
  history.replaceState(null, "", "#/");
  location.reload();
}

addEventListener("storage", (event) => {
  if (event.key === storageKey("proof") && event.newValue === null) location.reload();
  if (event.key === storageKey("signed-in")) loadSession().catch(() => undefined);
});
