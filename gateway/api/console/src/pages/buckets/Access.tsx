import { Globe, Lock, Pencil, Plus, ScrollText, X } from "lucide";
import { useMemo, useState } from "preact/hooks";
import { attempt, parseFolder } from "../../lib/address";
import { findBucket } from "../../lib/buckets";
import { plural, visible } from "../../lib/format";
import { useRefusal } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { session, user } from "../../lib/session";
import { Button } from "../../ui/Button";
import { CodeBlock } from "../../ui/Command";
import { openDialog } from "../../ui/Dialog";
import { Checkbox, Choice, Field, Input, Select } from "../../ui/Field";
import { Card } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { Badge, Status } from "../../ui/Values";
import { PolicyEditor } from "../access/PolicyEditor";
import { TestFold } from "../access/PolicyTester";
import { documentOf, literal, parsePolicy, type Statement } from "../access/policy";
import * as docs from "./documents";
import { type Current, EditDialog, Off, Row, RowValue, replaceRule, SettingRow, useSetting } from "./Editor";
import {
  type AccessRules,
  allowsEveryone,
  isWrite,
  loadAccessRules,
  openingsOf,
  openingsText,
  widened,
} from "./openings";
import { PublicImpact } from "./PublicImpact";
import { SettingsTab } from "./SettingsTab";

const pretty = (text: string): string => JSON.stringify(JSON.parse(text), null, 2);

const useBucket = (bucket: string) => useQuery((signal) => findBucket(bucket, signal), [bucket]);

const closedByKey =
  "New objects are encrypted with the bucket's KMS key, so nobody can download or upload them without credentials.";

function MakePublic({ current }: { current: Current<string> }) {
  const [folder, setFolder] = useState("");
  const [listing, setListing] = useState(false);
  const restricted = useAccessRules(current.bucket).data?.block?.RestrictPublicBuckets;
  const key = useBucket(current.bucket).data?.KMSKey;
  const next = (stored: string | undefined) => {
    const policy = parsePolicy(stored);
    const prefix = parseFolder(current.bucket, folder);
    const pattern = `${literal(prefix, policy.Version)}*`;
    const [everyone, arn] = [{ Effect: "Allow", Principal: "*" }, `arn:aws:s3:::${current.bucket}`];
    const Condition = prefix ? { StringLike: { "s3:prefix": pattern } } : undefined;
    const added = [
      { ...everyone, Action: "s3:GetObject", Resource: `${arn}/${pattern}` },
      { ...everyone, Action: "s3:ListBucket", Resource: arn, Condition },
    ];
    return JSON.stringify({ ...policy, Statement: [...policy.Statement, ...added.slice(0, listing ? 2 : 1)] }, null, 2);
  };
  const { value: policy, error } = attempt(() => next(current.value));
  const openings = widened({ policy: current.value }, { policy });
  const isFolder = openings.every(({ keys }) => keys !== "*");
  const impact = <PublicImpact explicit={isFolder} bucket={current.bucket} openings={openings} />;
  return (
    <EditDialog title="Make public" submit="Make public" partial current={current} next={next} impact={impact}>
      {restricted && (
        <Notice tone="warn">
          This has no effect while Block Public Access limits a public bucket policy to this account.
        </Notice>
      )}
      {key && <Notice tone="warn">{closedByKey} For public objects, use SSE-S3 as the default encryption.</Notice>}
      <p>
        Anyone who can reach {session().s3_url} can then download the objects without credentials, including those that
        are added later{key && ", unless they have a KMS key"}.
      </p>
      <Field label="Folder" hint="Leave it empty for the whole bucket." error={error}>
        <Input value={folder} onChange={setFolder} placeholder="Whole bucket" />
      </Field>
      <Checkbox label="Also let anyone list the keys" value={listing} onChange={setListing} />
    </EditDialog>
  );
}

/** Says what a statement gives to everyone, such as "Anyone can download: 2026/*". */
function describeOpening(statement: Statement): string {
  const openings = openingsOf({ policy: documentOf([statement]) });
  if (openings.length === 0) return JSON.stringify(statement.Action ?? statement.NotAction);
  return `${openingsText(openings)}: ${visible([...new Set(openings.map((o) => o.keys))].join(", "))}`;
}

function MakePrivate({ current }: { current: Current<string> }) {
  const open = useMemo(() => parsePolicy(current.value).Statement.filter(allowsEveryone), []);
  const [removed, setRemoved] = useState(open);
  const staying = open.filter((statement) => !removed.includes(statement));
  const next = (stored: string | undefined) => {
    if (removed.length === 0) throw new Error("Choose what to make private.");
    const policy = parsePolicy(stored);
    const kept = removed.reduce((rest, statement) => replaceRule(rest, statement), policy.Statement);
    return kept.length > 0 ? JSON.stringify({ ...policy, Statement: kept }, null, 2) : undefined;
  };
  return (
    <EditDialog title="Make private" submit="Make private" partial undoable current={current} next={next}>
      {open.length > 1 &&
        open.map((statement, i) => (
          <Checkbox
            key={i}
            label={describeOpening(statement)}
            value={removed.includes(statement)}
            onChange={(on) => setRemoved(open.filter((other) => (other === statement ? on : removed.includes(other))))}
          />
        ))}
      {staying.length > 0 && (
        <Notice tone="warn">
          This stays, also for the keys that a removed statement names. {staying.map(describeOpening).join(". ")}
        </Notice>
      )}
      <p>This removes {plural(removed.length, "statement")} from the bucket policy:</p>
      <CodeBlock text={JSON.stringify(removed, null, 2)} />
      <p class="hint">Objects with a public ACL stay public. To prevent that, turn on Block Public Access.</p>
    </EditDialog>
  );
}

/** A first statement that gives nobody more than the account already has. */
const templateFor = (bucket: string) => ({
  Sid: "Read",
  Effect: "Allow" as const,
  Principal: { AWS: `arn:aws:iam::${user().account}:root` },
  Action: ["s3:GetObject"],
  Resource: [`arn:aws:s3:::${bucket}/*`],
});

function EditPolicy({ current }: { current: Current<string> }) {
  const [text, setText] = useState(current.value ? pretty(current.value) : documentOf([templateFor(current.bucket)]));
  const next = () => {
    if (!text.trim()) throw new Error("The policy is empty. To remove it, use Delete on the bucket's Access tab.");
    return text.trim();
  };
  return (
    <EditDialog
      title="Bucket policy"
      wide
      current={current}
      next={next}
      impact={<PublicImpact bucket={current.bucket} openings={widened({ policy: current.value }, { policy: text })} />}
    >
      <PolicyEditor value={text} onChange={setText} kind="bucket" bucket={current.bucket} />
      <TestFold document={text} kind="bucket" bucket={current.bucket} />
    </EditDialog>
  );
}

function DeletePolicy({ current }: { current: Current<string> }) {
  const undoable = useRefusal({ action: docs.policy.action, resource: current.bucket }) === "";
  return (
    <EditDialog
      title="Delete the bucket policy"
      submit="Delete policy"
      danger
      confirm={undoable ? undefined : current.bucket}
      undoable={undoable}
      current={current}
      next={() => undefined}
    >
      <p>Whatever only this policy allows is denied afterwards, and what it denies may become allowed.</p>
    </EditDialog>
  );
}

const blocks = {
  BlockPublicAcls: "Refuse new public ACLs",
  IgnorePublicAcls: "Ignore existing public ACLs",
  BlockPublicPolicy: "Refuse a new public bucket policy",
  RestrictPublicBuckets: "Limit a public bucket policy to this account",
};

const useAccessRules = (bucket: string) => useQuery((signal) => loadAccessRules(bucket, signal), [bucket]);

function EditBlock({ current }: { current: Current<Record<string, boolean>> }) {
  const [on, setOn] = useState(current.value ?? {});
  const next = () => Object.fromEntries(Object.keys(blocks).map((name) => [name, !!on[name]]));
  const { bucket, value: before } = current;
  const rules = useAccessRules(bucket).data;
  const impact = (
    <PublicImpact
      bucket={bucket}
      openings={widened({ ...rules, block: before }, { ...rules, block: on })}
      objectACLs={before?.IgnorePublicAcls && !on.IgnorePublicAcls}
    />
  );
  return (
    <EditDialog title="Block Public Access" impact={impact} current={current} next={next}>
      {Object.entries(blocks).map(([name, label]) => (
        <Checkbox
          key={name}
          label={label}
          hint={name}
          value={!!on[name]}
          onChange={(value) => setOn({ ...on, [name]: value })}
        />
      ))}
    </EditDialog>
  );
}

function blockSummary(value: Record<string, boolean> | undefined) {
  const on = Object.keys(blocks).filter((name) => value?.[name]).length;
  if (on === 0) return <Off />;
  return <Status tone={on === 4 ? "good" : "info"}>{on === 4 ? "All blocked" : `${on} of 4 blocks`}</Status>;
}

const owners = [
  ["BucketOwnerEnforced", "Bucket owner enforced", "This account owns all objects, and ACLs are disabled."],
  [
    "BucketOwnerPreferred",
    "Bucket owner preferred",
    "This account owns uploads with the ACL bucket-owner-full-control.",
  ],
  ["ObjectWriter", "Object writer", "The account that writes an object owns it."],
  ["", "Not set", "In buckets created by this version, the same as Object writer."],
] as const;

function EditOwnership({ current }: { current: Current<{ Rules: { ObjectOwnership: string }[] }> }) {
  const [owner, setOwner] = useState(current.value?.Rules[0]?.ObjectOwnership ?? "");
  const enablesACLs =
    current.value?.Rules[0]?.ObjectOwnership === "BucketOwnerEnforced" && owner !== "BucketOwnerEnforced";
  return (
    <EditDialog
      title="Object ownership"
      impact={<PublicImpact bucket={current.bucket} openings={[]} objectACLs={enablesACLs} />}
      current={current}
      next={() => (owner ? { Rules: [{ ObjectOwnership: owner }] } : undefined)}
    >
      <Choice<string>
        label="Owner of objects that other accounts write"
        value={owner}
        onChange={setOwner}
        options={[...owners]}
      />
    </EditDialog>
  );
}

const groups: Record<string, string> = {
  "http://acs.amazonaws.com/groups/global/AllUsers": "Everyone",
  "http://acs.amazonaws.com/groups/global/AuthenticatedUsers": "All accounts",
  "http://acs.amazonaws.com/groups/s3/LogDelivery": "Log delivery",
};
const permissions = {
  READ: "List objects",
  WRITE: "Write and delete",
  READ_ACP: "Read the ACL",
  WRITE_ACP: "Change the ACL",
  FULL_CONTROL: "Full control",
};

function EditACL({ current }: { current: Current<docs.ACL> }) {
  const acl = current.value as docs.ACL;
  const [grants, setGrants] = useState(acl.AccessControlList);
  const next = { ...acl, AccessControlList: grants };
  const impact = <PublicImpact bucket={current.bucket} openings={widened({ acl }, { acl: next })} />;
  return (
    <EditDialog title="Access control list" wide current={current} next={() => next} impact={impact}>
      {grants.map((grant, i) => {
        const change = (to: Partial<docs.Grant>) => setGrants(grants.with(i, { ...grant, ...to }));
        const { URI, ID = "" } = grant.Grantee;
        return (
          <div class="row grant" key={i}>
            <Select
              label={`Grantee ${i + 1}`}
              value={URI ?? ""}
              onChange={(to) => change({ Grantee: to ? { URI: to } : { ID: "" } })}
              options={[["", ID === acl.Owner.ID ? "Bucket owner" : "An account"], ...Object.entries(groups)]}
            />
            {!URI && (
              <Input
                label={`Canonical ID of grantee ${i + 1}`}
                placeholder="Canonical ID"
                mono
                required
                value={ID}
                onChange={(to) => change({ Grantee: { ID: to.trim() } })}
              />
            )}
            <Select
              label={`Permission ${i + 1}`}
              value={grant.Permission}
              onChange={(to) => change({ Permission: to })}
              options={Object.entries(permissions)}
            />
            <Button
              kind="quiet"
              icon={X}
              label={`Remove grant ${i + 1}`}
              onClick={() => setGrants(grants.toSpliced(i, 1))}
            />
          </div>
        );
      })}
      <div>
        <Button icon={Plus} onClick={() => setGrants([...grants, { Grantee: { ID: "" }, Permission: "READ" }])}>
          Add grant
        </Button>
      </div>
    </EditDialog>
  );
}

function aclSummary(acl: docs.ACL | undefined) {
  const others = acl?.AccessControlList.filter((g) => g.Grantee.ID !== acl.Owner.ID) ?? [];
  if (others.length === 0) return <Off>Only the owner</Off>;
  return others.map(({ Grantee: { URI = "" }, Permission }, i) => (
    <Badge key={i} tone={URI.includes("global") ? "warn" : undefined}>
      {groups[URI] ?? "Another account"}: {Permission}
    </Badge>
  ));
}

function Policy({ bucket }: { bucket: string }) {
  const query = useSetting(bucket, docs.policy);
  const info = useBucket(bucket);
  const current = query.data;
  const needs = { action: docs.policy.action, resource: bucket };
  const open = (Edit: typeof EditPolicy) => () => current && openDialog(<Edit current={current} />);
  const byPolicy = parsePolicy(current?.value).Statement.some(allowsEveryone);
  const rules = useAccessRules(bucket);
  const readable = useRefusal(docs.mayRead(docs.policy, bucket)) === "";
  const state = (all: AccessRules) => {
    const openings = info.data?.Public === false ? [] : openingsOf(all);
    if (openings.length > 0) {
      return (
        <>
          <Status tone={openings.some(isWrite) ? "bad" : "warn"}>
            {openingsText(openings)}
            {info.data?.KMSKey && ", except objects with a KMS key"}
          </Status>
          <span class="muted">Public by its {[...new Set(openings.map((o) => o.by))].join(" and ")}</span>
          {info.data?.KMSKey && <span class="muted">{closedByKey}</span>}
        </>
      );
    }
    if (widened(all, { ...all, block: undefined }).length > 0)
      return <Status tone="good">Blocked by Block Public Access</Status>;
    if (info.data?.Public)
      return <Status tone="warn">{byPolicy ? "Public by its policy" : "Public by its ACL"}</Status>;
    if (byPolicy) return <Status tone="info">The policy has statements for everyone</Status>;
    if (info.data?.Public !== false) return <Status tone="good">Not public by its policy</Status>;
    if (all.block?.IgnorePublicAcls || all.ownership === "BucketOwnerEnforced")
      return <Status tone="good">Private</Status>;
    return (
      <>
        <Status tone="info">Objects can be public</Status>
        <span class="muted">
          The bucket is not public, but an object's ACL can open it to anyone. Block Public Access prevents that.
        </span>
      </>
    );
  };
  return (
    <>
      <Card title="Who can use this bucket" flush>
        {readable && (
          <Row
            title="Public access"
            about="What anyone can do without credentials."
            value={<RowValue query={rules}>{state}</RowValue>}
          >
            <Button icon={Globe} needs={needs} disabled={!current} onClick={open(MakePublic)}>
              Make public
            </Button>
            {byPolicy && (
              <Button icon={Lock} needs={needs} onClick={open(MakePrivate)}>
                Make private
              </Button>
            )}
          </Row>
        )}
        <SettingRow
          bucket={bucket}
          setting={docs.accessBlock}
          Edit={EditBlock}
          title="Block Public Access"
          about="Overrides policies and ACLs that would make data public."
          summary={blockSummary}
        />
        <SettingRow
          bucket={bucket}
          setting={docs.ownership}
          Edit={EditOwnership}
          title="Object ownership"
          about="Decides who owns objects that other accounts write."
          summary={(v) => (v ? owners.find(([name]) => name === v.Rules[0]?.ObjectOwnership)?.[1] : <Off>Not set</Off>)}
        />
        <SettingRow
          bucket={bucket}
          setting={docs.acl}
          Edit={EditACL}
          title="Access control list"
          about="Grants other accounts or everyone access to the bucket."
          summary={aclSummary}
        />
      </Card>
      {readable && (
        <Card
          title="Bucket policy"
          description="Allows or denies requests by user, account, key prefix and condition."
          actions={
            current?.value && (
              <>
                <Button icon={Pencil} needs={needs} onClick={open(EditPolicy)}>
                  Edit and test
                </Button>
                <Button
                  class="bad"
                  needs={{ action: "s3:DeleteBucketPolicy", resource: bucket }}
                  onClick={open(DeletePolicy)}
                >
                  Delete
                </Button>
              </>
            )
          }
        >
          <Loaded query={query} rows={3}>
            {({ value }) =>
              value ? (
                <CodeBlock text={pretty(value)} label="Copy policy" />
              ) : (
                <Empty
                  icon={ScrollText}
                  title="No bucket policy"
                  action={
                    <Button icon={Plus} needs={needs} onClick={open(EditPolicy)}>
                      Write a policy
                    </Button>
                  }
                >
                  The policies of this account's users and the ACLs decide every request.
                </Empty>
              )
            }
          </Loaded>
        </Card>
      )}
    </>
  );
}

export function Access({ name }: { name: string }) {
  return (
    <SettingsTab name={name}>
      <Policy bucket={name} />
    </SettingsTab>
  );
}
