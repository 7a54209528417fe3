// An object's headers, user metadata and tags.

import { useState } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { useQuery } from "../../../lib/query";
import { storedHeaders } from "../../../lib/s3";
import { FormDialog } from "../../../ui/Dialog";
import { Field, Input, type Pair, Pairs } from "../../../ui/Field";
import { Loaded } from "../../../ui/States";
import { checkTags } from "../bulk/TagDialog";
import { copyCommand, objectCommand, tagFlags } from "../commands";
import { copyObject } from "../copy";
import { fromHeader, fromMetadata, toHeader, toMetadata } from "../headers";
import { getTags, type Head, headObject, type ObjectRef, putTags } from "../store";
import { describePairs, onObject, PairList, Section, useChangeCheck } from "./editing";
import { keptHeaders, useLossCheck } from "./rewrite";
import { reportAmendment, useFinalWarning, writeWithUndo } from "./undoable";

const metaPrefix = "x-amz-meta-";

function headersOf({ headers }: Head): Pair[] {
  return storedHeaders.flatMap((name): Pair[] => {
    const value = headers.get(`X-Minikv-Stored-${name}`);
    return value ? [[name, fromHeader(value)]] : [];
  });
}

function metadataOf({ headers }: Head): Pair[] {
  const pairs = [...headers].filter(([name]) => name.startsWith(metaPrefix));
  return pairs.map(([name, value]) => [name.slice(metaPrefix.length), fromMetadata(value)]);
}

interface Props {
  object: ObjectRef;
  head: Head;
  bucket?: Bucket;
}

export function Metadata(props: Props) {
  const { object, head } = props;
  const tags = useQuery((signal) => getTags(object, signal), [object]);
  // An old version cannot be written again without becoming the current one.
  const editor = !object.versionId && <MetadataDialog {...props} />;
  const write = onObject("s3:PutObject", object);
  return (
    <>
      <Section title="Headers" editor={editor} needs={write}>
        <PairList pairs={headersOf(head)} none="No headers." />
      </Section>
      <Section title="User metadata" editor={editor} needs={write}>
        <PairList pairs={metadataOf(head)} none="No user metadata." />
      </Section>
      <Section
        title="Tags"
        editor={tags.data && <TagsDialog object={object} initial={tags.data} />}
        needs={onObject(object.versionId ? "s3:PutObjectVersionTagging" : "s3:PutObjectTagging", object)}
      >
        <Loaded query={tags} rows={1}>
          {(pairs) => <PairList pairs={pairs} none="No tags." />}
        </Loaded>
      </Section>
    </>
  );
}

const suggestions: Record<string, string[]> = {
  "Content-Type": ["application/json", "application/pdf", "image/jpeg", "image/png", "text/html", "text/plain"],
  "Cache-Control": ["no-cache", "no-store", "public, max-age=3600", "public, max-age=31536000, immutable"],
  "Content-Disposition": ["inline", "attachment"],
  "Content-Encoding": ["gzip", "br", "zstd"],
};

function requestHeaders(headers: Record<string, string>, metadata: Pair[]): Record<string, string> {
  const result: Record<string, string> = {};
  for (const [name, value] of Object.entries(headers)) if (value) result[name] = toHeader(value);
  for (const [name, value] of metadata) {
    const header = metaPrefix + name.toLowerCase();
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) {
      throw new Error(`"${name}" cannot be the name of metadata. Use ASCII letters, digits and hyphens.`);
    }
    if (header in result) throw new Error(`The name "${name}" appears twice. Remove one of them.`);
    result[header] = toMetadata(value);
  }
  return result;
}

function MetadataDialog({ object, head, bucket }: Props) {
  const [headers, setHeaders] = useState(Object.fromEntries(headersOf(head)));
  const [metadata, setMetadata] = useState(metadataOf(head));
  const describe = (of: Head) => describePairs([...headersOf(of), ...metadataOf(of)]);
  const check = useChangeCheck(describe(head));
  const checkLoss = useLossCheck(object, ["ACL"]);
  const warning = useFinalWarning(object, "the stored headers and metadata");
  const kept = useQuery(() => keptHeaders(object, head), [], { manual: true }).data;
  const save = async () => {
    const replacement = requestHeaders(headers, metadata);
    await checkLoss();
    const current = await headObject(object);
    check(describe(current));
    const copy = {
      source: object,
      destination: object,
      head: current,
      conditions: { "If-Match": current.etag },
      headers: await keptHeaders(object, current),
      metadata: replacement,
    };
    await writeWithUndo(object, "Metadata saved", () => copyObject(copy));
  };
  const command = () =>
    copyCommand(object, { "metadata-directive": "REPLACE", ...requestHeaders(headers, metadata), ...kept });
  return (
    <FormDialog title="Edit headers and metadata" submit="Save" impact={warning} onSubmit={save} command={command}>
      <div class="columns fields">
        {storedHeaders.map((name) => (
          <Field key={name} label={name}>
            <Input
              value={headers[name] ?? ""}
              suggestions={suggestions[name]}
              onChange={(value) => setHeaders({ ...headers, [name]: value })}
            />
          </Field>
        ))}
      </div>
      <Pairs label="User metadata" noun="metadata" value={metadata} onChange={setMetadata} />
      <p class="hint">
        Saving copies the object onto itself, which changes its modification time
        {bucket?.Versioning === "Enabled" && " and adds a version"}.
        {bucket?.ObjectLock && " Retention and legal hold stay with the old version."}
      </p>
    </FormDialog>
  );
}

function TagsDialog({ object, initial }: { object: ObjectRef; initial: Pair[] }) {
  const [tags, setTags] = useState<Pair[]>(initial.length > 0 ? initial : [["", ""]]);
  const check = useChangeCheck(describePairs(initial));
  const save = async () => {
    checkTags(tags);
    const before = await getTags(object);
    check(describePairs(before));
    await putTags(object, tags);
    await reportAmendment(object, "Tags saved", getTags, () => putTags(object, before));
  };
  const command = objectCommand("put-object-tagging", object, tagFlags(tags));
  return (
    <FormDialog title="Edit tags" submit="Save" onSubmit={save} command={command}>
      <Pairs noun="tag" value={tags} onChange={setTags} />
      <p class="hint">Up to 10 tags. Lifecycle rules and policies can refer to them.</p>
    </FormDialog>
  );
}
