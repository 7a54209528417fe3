import { useEffect } from "preact/hooks";
import { awaitingSignIn } from "../lib/http";
import { useQuery } from "../lib/query";
import { param, route } from "../lib/router";
import { announceSignIn, currentSession, loadSession } from "../lib/session";
import { Dialogs } from "../ui/Dialog";
import { Loaded } from "../ui/States";
import { Toasts } from "../ui/Toast";
import { Frame } from "./Frame";
import { SignInDialog, SignInPage, signedInRoute } from "./SignIn";

export function App() {
  const loading = useQuery(loadSession, [], { manual: true });
  const session = currentSession.value;
  const signedIn = !!session?.user;
  const inSignInWindow = route.value.path[0] === signedInRoute;
  useEffect(() => {
    if (!signedIn || !inSignInWindow) return;
    announceSignIn();
    close();
  }, [signedIn, inSignInWindow]);
  if (!session) {
    return (
      <main class="sign-in">
        <Loaded query={loading} rows={0}>
          {() => null}
        </Loaded>
      </main>
    );
  }
  const failure = route.value.path[0] === "sign-in" ? param("error") : "";
  if (!signedIn || failure) return <SignInPage failure={failure} />;
  return (
    <>
      <Frame />
      <Dialogs />
      {awaitingSignIn.value.length > 0 && <SignInDialog />}
      <Toasts />
    </>
  );
}
