// Who can read an object, and what keeps it from being deleted.

import { Plus, X } from "lucide";
import { useState } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { useQuery } from "../../../lib/query";
import { session } from "../../../lib/session";
import { Button } from "../../../ui/Button";
import { CodeBlock } from "../../../ui/Command";
import { FormDialog } from "../../../ui/Dialog";
import { Input, type Pair, Select } from "../../../ui/Field";
import { Loaded, Notice } from "../../../ui/States";
import { headerFlags, objectCommand } from "../commands";
import type { ObjectRef } from "../store";
import {
  type ACL,
  type Grant,
  getACL,
  grantHeaders,
  groups,
  isGroup,
  isPublicRead,
  permissions,
  putGrants,
} from "./acl";
import { describePairs, onObject, PairList, Section, useChangeCheck } from "./editing";
import { Lock } from "./Lock";
import { reportAmendment } from "./undoable";

/** Browsers would resolve "." and ".." in a path, so such a key has all slashes encoded too. */
function publicURL({ bucket, key, versionId }: ObjectRef): string {
  const elements = [bucket, ...key.split("/")].map(encodeURIComponent);
  const path = elements.join(elements.some((name) => name === "." || name === "..") ? "%2F" : "/");
  return `${session().s3_url.replace(/\/$/, "")}/${path}${versionId ? `?versionId=${encodeURIComponent(versionId)}` : ""}`;
}

const isEveryone = ({ grantee }: Grant) => grantee.endsWith("/AllUsers");

function grantPairs({ owner, grants, names }: ACL): Pair[] {
  return [...Map.groupBy(grants, (grant) => grant.grantee)].map(([grantee, own]) => [
    isGroup(grantee) ? (groups[grantee] ?? "") : `${names[grantee] || grantee}${grantee === owner ? " (owner)" : ""}`,
    own.map(({ permission }) => permissions[permission] ?? permission).join(", "),
  ]);
}

export function Access({ object, bucket }: { object: ObjectRef; bucket?: Bucket }) {
  const acl = useQuery((signal) => getACL(object, signal), [object]);
  const byACL = acl.data?.grants.some(isPublicRead);
  const byBucket = bucket?.Public
    ? "This bucket is public. The URL works if its policy covers this object."
    : "This URL works only if the bucket or the object is public. Use Share for a temporary link.";
  return (
    <>
      <Section title="Public URL">
        <CodeBlock text={publicURL(object)} label="Copy public URL" />
        <p class="muted small">
          {byACL ? "The ACL lets anyone read this object, unless the bucket blocks public access." : byBucket}
        </p>
      </Section>
      <Section
        title="Access control list"
        editor={acl.data && <ACLDialog object={object} acl={acl.data} />}
        needs={onObject(object.versionId ? "s3:PutObjectVersionAcl" : "s3:PutObjectAcl", object)}
      >
        <Loaded query={acl} rows={1}>
          {(data) => <PairList pairs={grantPairs(data)} none="No grants." />}
        </Loaded>
      </Section>
      <Lock object={object} bucket={bucket} />
    </>
  );
}

function ACLDialog({ object, acl }: { object: ObjectRef; acl: ACL }) {
  const [grants, setGrants] = useState(acl.grants);
  const check = useChangeCheck(describePairs(grantPairs(acl)));
  const save = async () => {
    const odd = grants.find(({ grantee }) => !isGroup(grantee) && !/^\s*[\w.-]+\s*$/.test(grantee));
    if (odd) throw new Error(`"${odd.grantee}" is not the ID of an account.`);
    const before = await getACL(object);
    check(describePairs(grantPairs(before)));
    await putGrants(object, grants);
    await reportAmendment(object, "ACL saved", getACL, () => putGrants(object, before.grants));
  };
  const row = (grant: Grant, i: number) => {
    const change = (to: Partial<Grant>) => setGrants(grants.with(i, { ...grant, ...to }));
    const known = isGroup(grant.grantee) || grant.grantee === acl.owner;
    return (
      <div class="stack tight" key={i}>
        <div class="row">
          <Select
            label={`Grantee ${i + 1}`}
            value={known ? grant.grantee : ""}
            onChange={(grantee) => change({ grantee })}
            options={[[acl.owner, "The owner"], ...Object.entries(groups), ["", "Another account"]]}
          />
          <Select
            label={`Permission ${i + 1}`}
            value={grant.permission}
            onChange={(permission) => change({ permission })}
            options={Object.entries(grant.permission in permissions ? permissions : { ...permissions, WRITE: "Write" })}
          />
          <Button
            kind="quiet"
            icon={X}
            label={`Remove grant ${i + 1}`}
            onClick={() => setGrants(grants.toSpliced(i, 1))}
          />
        </div>
        {!known && (
          <Input
            label={`Account ${i + 1}`}
            placeholder="Canonical ID of the account"
            mono
            required
            value={grant.grantee}
            onChange={(grantee) => change({ grantee })}
          />
        )}
      </div>
    );
  };
  const command = () => objectCommand("put-object-acl", object, headerFlags(grantHeaders(grants)));
  return (
    <FormDialog title="Edit access control list" submit="Save" onSubmit={save} command={command}>
      <p class="muted">Grants apply in addition to policies, unless the bucket has disabled ACLs.</p>
      <div class="stack tight">
        {grants.map(row)}
        <div>
          <Button icon={Plus} onClick={() => setGrants([...grants, { grantee: "", permission: "READ" }])}>
            Add grant
          </Button>
        </div>
      </div>
      {grants.some(isEveryone) && (
        <Notice tone="warn">Anyone who can reach the S3 port gets this access, without credentials.</Notice>
      )}
    </FormDialog>
  );
}
