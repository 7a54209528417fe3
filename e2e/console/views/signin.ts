import type { Page } from "@playwright/test";
import { devGroup } from "../harness/directory";
import type { Store } from "../harness/store";
import type { View, Views } from "./view";

async function seed(store: Store): Promise<void> {
  await store.run(`echo temporary-password | minikv user add designer --policy readonly --password --temporary
    minikv policy attach readwrite --group ldap:${devGroup}
    minikv key add ldap:bob`);
}

const click = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).last().click();

/** Changes the user of the session that the page loads. null shows the sign-in page. */
const asUser = (changes: object | null) => (page: Page) =>
  page.route("**/console/session", async (route) => {
    if (route.request().method() !== "GET") return route.continue();
    const session = await (await route.fetch()).json();
    return route.fulfill({ json: { ...session, user: changes && { ...session.user, ...changes } } });
  });

const views: View[] = [
  {
    name: "ldap-sign-in",
    route: "#/",
    shows: "LDAP user",
    before: asUser(null),
    open: (page) => click(page, "LDAP user"),
  },
  { name: "ldap-users", route: "#/users", shows: "bob" },
  { name: "ldap-user", route: "#/users/ldap:bob", shows: "LDAP directory" },
  { name: "ldap-group", route: `#/groups/ldap:${devGroup}`, shows: "LDAP directory" },
  { name: "ldap-add", route: "#/groups", shows: devGroup, open: (page) => click(page, "Add from LDAP") },
  {
    name: "password-reset",
    route: "#/",
    shows: "Secret key",
    before: asUser(null),
    open: async (page) => {
      await page.getByLabel("User name").fill("designer");
      await page.getByLabel("Secret key").fill("temporary-password");
      await click(page, "Sign in");
      await page.getByLabel("Repeat it").waitFor();
    },
  },
  {
    name: "password-create-user",
    route: "#/users",
    shows: "designer",
    open: async (page) => {
      await click(page, "Create user");
      await click(page, "Password");
    },
  },
  {
    name: "password-set",
    route: "#/users/designer",
    shows: "Console sign-in",
    open: (page) => click(page, "Set password"),
  },
  {
    name: "password-change",
    route: "#/users",
    shows: "designer",
    before: asUser({ sign_in: "password" }),
    open: async (page) => {
      await page.locator(".sidebar .avatar").click();
      await page.getByRole("menuitem", { name: "Change password" }).click();
      await page.getByLabel("Old password").waitFor();
    },
  },
];

export const signInViews: Views = { seed, views: views.map((view) => ({ ...view, extra: true })) };
