// The side bar, the top bar and the current page.
import { ChevronRight, Compass, Menu as MenuIcon, RotateCw, Search, TriangleAlert } from "lucide";
import { Fragment } from "preact";
import { useEffect, useErrorBoundary, useState } from "preact/hooks";
import { op } from "../lib/admin";
import { zoneName } from "../lib/format";
import { StoreStatus, serverInfo } from "../lib/health";
import { ApiError, messageOf } from "../lib/http";
import { useRefusal } from "../lib/permissions";
import { useQuery } from "../lib/query";
import { route } from "../lib/router";
import { session } from "../lib/session";
import { openLandingPage } from "../pages/objects/landing";
import { Button, LinkButton } from "../ui/Button";
import { Icon } from "../ui/Icon";
import { crumbs, Page } from "../ui/Page";
import { Empty, Skeleton } from "../ui/States";
import { areas } from "./areas";
import { openPalette } from "./Palette";
import { useShortcuts } from "./Shortcuts";
import { Sidebar } from "./Sidebar";
import { plaintextWarning } from "./SignIn";

const routes = areas.flatMap((area) => Object.entries(area.routes));

function Broken({ error }: { error: unknown }) {
  const reload = (
    <Button icon={RotateCw} onClick={() => location.reload()}>
      Reload the console
    </Button>
  );
  return (
    <Page title="Error">
      <Empty icon={TriangleAlert} title="This page could not be shown" action={reload}>
        {messageOf(error)}
      </Empty>
    </Page>
  );
}

function CurrentPage({ path }: { path: string[] }) {
  const [crash] = useErrorBoundary(reportError);
  const [pattern = "", load] =
    routes.find(([candidate]) => {
      const parts = candidate.split("/").filter(Boolean);
      return parts.length === path.length && parts.every((part, i) => part === "*" || part === path[i]);
    }) ?? [];
  const page = useQuery(async () => ({ Component: await load?.() }), [], { manual: true });
  if (crash || page.error) return <Broken error={crash ?? page.error} />;
  if (!page.data) return <Skeleton />;
  if (page.data.Component) return <page.data.Component name={path[pattern.split("/").indexOf("*")] ?? ""} />;
  return (
    <Page title="Page not found">
      <Empty icon={Compass} title="There is no such page" action={<LinkButton href="#/">Go to the start</LinkButton>} />
    </Page>
  );
}

export function Frame() {
  const [menuOpen, setMenuOpen] = useState(false);
  const { path } = route.value;
  const refusal = useRefusal(serverInfo);
  const status = useQuery(
    async (signal) => {
      if (refusal === undefined) return new Promise<never>(() => {});
      if (refusal) throw new ApiError(403, "AccessDenied", refusal);
      return op("status", {}, signal);
    },
    [refusal],
    { poll: 5000 },
  );
  useShortcuts();
  useEffect(() => setMenuOpen(false), [route.value]);
  useEffect(() => {
    if (path.length === 0 && refusal) void openLandingPage();
  }, [path.length, refusal]);
  return (
    <StoreStatus.Provider value={status}>
      <div class={menuOpen ? "frame menu-open" : "frame"}>
        <button type="button" class="button plain skip" onClick={() => document.querySelector("h1")?.focus()}>
          Skip to content
        </button>
        <header class="topbar">
          <Button
            kind="quiet"
            class="menu-button"
            icon={MenuIcon}
            label="Menu"
            aria-expanded={menuOpen}
            onClick={() => setMenuOpen(!menuOpen)}
          />
          <nav class="crumbs" aria-label="Breadcrumb">
            {crumbs.value.map(({ label, href }, i) => (
              <Fragment key={i}>
                {i > 0 && <Icon icon={ChevronRight} size={14} />}
                {href ? <a href={href}>{label}</a> : <span aria-current="page">{label}</span>}
              </Fragment>
            ))}
          </nav>
          {session().plaintext && (
            <span class="badge warn plaintext" title={plaintextWarning}>
              <Icon icon={TriangleAlert} size={12} />
              Not encrypted
            </span>
          )}
          {areas.map(({ TopBar }, i) => TopBar && <TopBar key={i} />)}
          <span class="zone muted small nowrap" title="All times are in the time zone of your browser.">
            <span>Times in </span>
            {zoneName()}
          </span>
          <button type="button" class="search" aria-keyshortcuts="Control+K" onClick={openPalette}>
            <Icon icon={Search} />
            <span>Search</span>
            <kbd>Ctrl K</kbd>
          </button>
        </header>
        <Sidebar />
        <main tabIndex={-1}>
          <CurrentPage key={JSON.stringify(path)} path={path} />
        </main>
      </div>
    </StoreStatus.Provider>
  );
}
