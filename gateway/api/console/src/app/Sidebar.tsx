import { Check, ChevronRight, Keyboard, KeyRound, LogOut, Monitor, Moon, Sun } from "lucide";
import type { ComponentChildren } from "preact";
import { healthOf, useStatus } from "../lib/health";
import { isDenied, storageKey } from "../lib/http";
import { href, route } from "../lib/router";
import { session, signOut, user } from "../lib/session";
import { type Theme, theme } from "../lib/theme";
import { Icon } from "../ui/Icon";
import { Menu, type MenuItem } from "../ui/Menu";
import { Status } from "../ui/Values";
import { Logo } from "./Logo";
import { useMenu } from "./menu";
import { showShortcuts } from "./Shortcuts";

const sections = ["", "Access", "Cluster", "Monitoring"];

function themeItem(value: Theme, label: string, icon: MenuItem["icon"]): MenuItem {
  const run = () => {
    theme.value = value;
  };
  return { label, icon: theme.value === value ? Check : icon, run };
}

/** A group of entries. The browser remembers whether the user has folded it. */
function Section({ name, children }: { name: string; children: ComponentChildren }) {
  if (!name) return <div class="section">{children}</div>;
  const key = storageKey(`section:${name}`);
  return (
    <details
      class="section"
      open={localStorage.getItem(key) !== "closed"}
      onToggle={(event) => localStorage.setItem(key, event.newState)}
    >
      <summary>
        {name}
        <Icon icon={ChevronRight} size={12} />
      </summary>
      {children}
    </details>
  );
}

export function Sidebar() {
  const entries = useMenu();
  const status = useStatus();
  const health = healthOf(status);
  const { name, kind, account } = user();
  const kinds = { root: "Root user", dev: "Development mode", user: `Account ${account}`, role: "Role session" };
  return (
    <div class="sidebar">
      <nav aria-label="Main">
        <a href="#/" class="home">
          <Logo />
        </a>
        {sections.map((section) => {
          const shown = entries.filter((entry) => entry.section === section);
          return (
            shown.length > 0 && (
              <Section key={section} name={section}>
                {shown.map(({ label, icon, path }) => (
                  <a
                    key={path}
                    href={href([path])}
                    aria-current={path === (route.value.path[0] ?? "") ? "page" : undefined}
                  >
                    <Icon icon={icon} />
                    {label}
                  </a>
                ))}
              </Section>
            )
          );
        })}
      </nav>
      <footer>
        {(status.data || status.error !== undefined) && !isDenied(status.error) && (
          <a href="#/" class="health">
            <Status tone={health.tone}>{health.word}</Status>
            <span class="muted small">{session().version}</span>
          </a>
        )}
        <Menu
          class="account"
          items={[
            themeItem("light", "Light theme", Sun),
            themeItem("dark", "Dark theme", Moon),
            themeItem("system", "System theme", Monitor),
            { label: "Keyboard shortcuts", icon: Keyboard, run: showShortcuts },
            user().sign_in === "password" && {
              label: "Change password",
              icon: KeyRound,
              needs: { action: "iam:ChangePassword", resource: user().arn },
              run: async () => (await import("../pages/access/Password")).changePassword(),
            },
            kind !== "dev" && { label: "Sign out", icon: LogOut, run: signOut },
          ]}
        >
          <span class="avatar" aria-hidden="true">
            {[...name][0]?.toUpperCase()}
          </span>
          <span class="grow">
            <strong>{name}</strong>
            <span class="muted small">{kinds[kind]}</span>
          </span>
        </Menu>
      </footer>
    </div>
  );
}
