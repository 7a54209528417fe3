// CORS and static website hosting.
import { Globe, Signpost } from "lucide";
import { useState } from "preact/hooks";
import { parseKey } from "../../lib/address";
import { duration, visible } from "../../lib/format";
import { Checkbox, Choice, Field, Input, Select, TextArea } from "../../ui/Field";
import { Card } from "../../ui/Page";
import { Status } from "../../ui/Values";
import { type CORSRule, cors, type RoutingRule, type Website, website } from "./documents";
import { type Current, EditDialog, NumberField, Off, SettingRow } from "./Editor";
import { type RuleProps, Rules } from "./Rules";
import { SettingsTab } from "./SettingsTab";

const words = (text: string): string[] | undefined => text.match(/[^\s,]+/g) ?? undefined;

/** Reads an origin as browsers send it, because no other spelling ever matches. */
function parseOrigin(text: string): string {
  const origin = text.replace(/\/$/, "").toLowerCase();
  if (/^(\*[^/]*|null|[a-z][a-z\d+.*-]*:\/\/[^/?#]+)$/.test(origin)) return origin;
  throw new Error(`${text} is not an origin. Write it with its scheme and without a path, like https://example.com.`);
}

function EditCORS({ current, rule, withRule }: RuleProps<{ CORSRules: CORSRule[] }, CORSRule>) {
  const [origins, setOrigins] = useState(rule?.AllowedOrigins.join("\n") ?? "");
  const [methods, setMethods] = useState(rule?.AllowedMethods ?? ["GET", "HEAD"]);
  const [headers, setHeaders] = useState(rule ? (rule.AllowedHeaders?.join(", ") ?? "") : "*");
  const [exposed, setExposed] = useState(rule ? (rule.ExposeHeaders?.join(", ") ?? "") : "ETag");
  const [maxAge, setMaxAge] = useState(rule?.MaxAgeSeconds);
  const next = (stored: { CORSRules: CORSRule[] } | undefined) => {
    if (methods.length === 0) throw new Error("Choose at least one method.");
    return withRule(
      {
        ...rule,
        AllowedOrigins: words(origins)?.map(parseOrigin) ?? [],
        AllowedMethods: methods,
        AllowedHeaders: words(headers),
        ExposeHeaders: words(exposed),
        MaxAgeSeconds: maxAge,
      },
      stored,
    );
  };
  return (
    <EditDialog title={rule ? "Edit CORS rule" : "Add CORS rule"} partial current={current} next={next}>
      <Field label="Origins" hint="One on each line, without a path. * matches any origin.">
        <TextArea value={origins} onChange={setOrigins} placeholder="https://app.example.com" required />
      </Field>
      <fieldset>
        <legend>Methods</legend>
        <div class="row wrap methods">
          {["GET", "HEAD", "PUT", "POST", "DELETE"].map((m) => (
            <Checkbox
              key={m}
              label={m}
              value={methods.includes(m)}
              onChange={(on) => setMethods(on ? [...methods, m] : methods.filter((other) => other !== m))}
            />
          ))}
        </div>
      </fieldset>
      <Field label="Request headers that pages can send">
        <Input value={headers} onChange={setHeaders} />
      </Field>
      <Field label="Response headers that pages can read" hint="Multipart uploads need ETag.">
        <Input value={exposed} onChange={setExposed} />
      </Field>
      <NumberField label="Seconds that browsers cache the permission" min={0} value={maxAge} onChange={setMaxAge} />
    </EditDialog>
  );
}

function describeCORS(rule: CORSRule) {
  const origins = rule.AllowedOrigins.includes("*") ? "any origin" : rule.AllowedOrigins.join(", ");
  const details = [
    rule.AllowedHeaders &&
      `They can send ${rule.AllowedHeaders.includes("*") ? "any header" : rule.AllowedHeaders.join(", ")}.`,
    rule.ExposeHeaders && `They can read ${rule.ExposeHeaders.join(", ")}.`,
    rule.MaxAgeSeconds && `Browsers remember this for ${duration(rule.MaxAgeSeconds)}.`,
  ];
  return (
    <>
      <p>
        Pages from <strong>{visible(origins)}</strong> can use {rule.AllowedMethods.join(", ")}.
      </p>
      <p class="muted">{visible(details.filter(Boolean).join(" "))}</p>
    </>
  );
}

function Protocol({ value = "", onChange }: { value?: string; onChange: (value?: string) => void }) {
  return (
    <Field label="Protocol">
      <Select
        value={value}
        onChange={(v) => onChange(v || undefined)}
        options={[
          ["", "That of the request"],
          ["https", "https"],
          ["http", "http"],
        ]}
      />
    </Field>
  );
}

function EditWebsite({ current }: { current: Current<Website> }) {
  const before = current.value;
  const [mode, setMode] = useState(before?.RedirectAllRequestsTo ? "redirect" : "host");
  const [index, setIndex] = useState(before?.IndexDocument?.Suffix ?? "index.html");
  const [error, setError] = useState(before?.ErrorDocument?.Key ?? "");
  const [target, setTarget] = useState(before?.RedirectAllRequestsTo ?? { HostName: "" });
  const next = (): Website | undefined => {
    if (mode === "redirect") return { RedirectAllRequestsTo: target };
    if (mode === "off") return undefined;
    return {
      IndexDocument: { Suffix: index },
      ErrorDocument: error ? { Key: parseKey(current.bucket, error) } : undefined,
      RoutingRules: before?.RoutingRules,
    };
  };
  const loses = before?.RoutingRules?.length ? "The redirect rules are deleted." : undefined;
  return (
    <EditDialog title="Website hosting" current={current} next={next}>
      <Choice
        label="Requests to the bucket's website address"
        value={mode}
        onChange={setMode}
        options={[
          ["host", "Serve the objects", "They must be public."],
          ["redirect", "Redirect to another host", loses],
          ["off", "Off", loses],
        ]}
      />
      {mode === "host" && (
        <div class="columns fields">
          <Field label="Index document">
            <Input value={index} onChange={setIndex} required />
          </Field>
          <Field label="Error document">
            <Input value={error} onChange={setError} placeholder="Optional" />
          </Field>
        </div>
      )}
      {mode === "redirect" && (
        <div class="columns fields">
          <Field label="Host name">
            <Input value={target.HostName} onChange={(HostName) => setTarget({ ...target, HostName })} required />
          </Field>
          <Protocol value={target.Protocol} onChange={(Protocol) => setTarget({ ...target, Protocol })} />
        </div>
      )}
    </EditDialog>
  );
}

function EditRedirect({ current, rule, withRule }: RuleProps<Website, RoutingRule>) {
  const [condition, setCondition] = useState(rule?.Condition ?? {});
  const [redirect, setRedirect] = useState(rule?.Redirect ?? {});
  const optional = <T extends object>(label: string, name: keyof T, value: T, set: (value: T) => void) => (
    <Field label={label}>
      <Input
        value={String(value[name] ?? "")}
        onChange={(text) => set({ ...value, [name]: text || undefined })}
        placeholder="Optional"
      />
    </Field>
  );
  const next = (stored: Website | undefined) => {
    if (!Object.values(redirect).some(Boolean)) throw new Error("Fill in at least one field under Redirect.");
    const Condition = Object.values(condition).some(Boolean) ? condition : undefined;
    return withRule({ Condition, Redirect: redirect }, stored);
  };
  return (
    <EditDialog title={rule ? "Edit redirect rule" : "Add redirect rule"} partial current={current} next={next}>
      <fieldset class="group columns fields">
        <legend>When</legend>
        {optional("The key starts with", "KeyPrefixEquals", condition, setCondition)}
        {optional("The error status is", "HttpErrorCodeReturnedEquals", condition, setCondition)}
      </fieldset>
      <fieldset class="group columns fields">
        <legend>Redirect</legend>
        {optional("Replace the prefix with", "ReplaceKeyPrefixWith", redirect, setRedirect)}
        {optional("Or the whole key with", "ReplaceKeyWith", redirect, setRedirect)}
        {optional("Host name", "HostName", redirect, setRedirect)}
        <Protocol value={redirect.Protocol} onChange={(Protocol) => setRedirect({ ...redirect, Protocol })} />
        {optional("Status code", "HttpRedirectCode", redirect, setRedirect)}
      </fieldset>
    </EditDialog>
  );
}

function describeRedirect({ Condition: c, Redirect: r }: RoutingRule) {
  const from = `${c?.KeyPrefixEquals ?? ""}*${c?.HttpErrorCodeReturnedEquals ? ` with status ${c.HttpErrorCodeReturnedEquals}` : ""}`;
  const key = r.ReplaceKeyWith ?? `${r.ReplaceKeyPrefixWith ?? c?.KeyPrefixEquals ?? ""}*`;
  return (
    <p>
      Redirect <code>{visible(`/${from}`)}</code> to <code>{visible(`${r.HostName ?? ""}/${key}`)}</code>
      {r.Protocol && ` by ${r.Protocol}`}, with status {r.HttpRedirectCode ?? 301}.
    </p>
  );
}

export function Web({ name }: { name: string }) {
  return (
    <SettingsTab name={name}>
      <Rules<{ CORSRules: CORSRule[] }, CORSRule>
        bucket={name}
        setting={cors}
        title="Cross-origin resource sharing (CORS)"
        about="Lets web pages on other origins call this bucket. They still need credentials or a signed link."
        icon={Globe}
        without="The server's cors setting applies to this bucket."
        rulesOf={(value) => value?.CORSRules ?? []}
        withRules={(rules) => (rules.length > 0 ? { CORSRules: rules } : undefined)}
        Edit={EditCORS}
        describe={describeCORS}
      />
      <Card title="Static website" flush>
        <SettingRow
          bucket={name}
          setting={website}
          Edit={EditWebsite}
          title="Website hosting"
          about="Serves the bucket under the server's website-domain setting."
          summary={(v) =>
            v ? (
              <>
                <Status tone="good">Enabled</Status>
                <code>
                  {visible(
                    v.RedirectAllRequestsTo ? `→ ${v.RedirectAllRequestsTo.HostName}` : (v.IndexDocument?.Suffix ?? ""),
                  )}
                </code>
              </>
            ) : (
              <Off />
            )
          }
        />
      </Card>
      <Rules<Website, RoutingRule>
        bucket={name}
        setting={website}
        title="Website redirects"
        about="The first rule that matches a request applies."
        icon={Signpost}
        without="Requests to the website are not redirected by rule."
        rulesOf={(value) => value?.RoutingRules ?? []}
        withRules={(rules, value) => ({ ...value, RoutingRules: rules.length > 0 ? rules : undefined })}
        unavailable={(value) => (value?.IndexDocument ? undefined : "Enable website hosting first.")}
        Edit={EditRedirect}
        describe={describeRedirect}
      />
    </SettingsTab>
  );
}
