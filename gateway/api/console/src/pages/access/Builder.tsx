import { Plus, X } from "lucide";
import { attempt, parseAddress } from "../../lib/address";
import { listBuckets } from "../../lib/buckets";
import { visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { Checkbox, Field, Input } from "../../ui/Field";
import { type Grant, keyStatements, newGrant, normalized, rights } from "./grants";
import { many } from "./policy";
import "./access.css";

const labels = { read: "Read", write: "Write", delete: "Delete" };
const hints = { read: "List and download", write: "Upload and overwrite", delete: "Objects and versions" };

function Scope({ grant: { bucket, folder } }: { grant: Grant }) {
  if (/[*?]/.test(folder)) return <span class="warn">* and ? are not wildcards here, but part of the name.</span>;
  if (folder.startsWith(`${bucket}/`))
    return (
      <span class="warn">This is {visible(`${bucket}/${folder}`)}. The folder does not need the bucket's name.</span>
    );
  return <span class="wraps">Everything in {bucket === "*" ? "all buckets" : visible(`${bucket}/${folder}`)}</span>;
}

interface Props {
  value: Grant[];
  onChange: (value: Grant[]) => void;
  /** Whether the form also allows the buckets' default KMS keys. */
  withKeys?: boolean;
}

/** Edits what may be done in which buckets and folders. */
export function Builder({ value, onChange, withKeys }: Props) {
  const buckets = useQuery(listBuckets, []);
  return (
    <div class="stack tight">
      {value.map((grant, i) => {
        const change = (fields: Partial<Grant>) => onChange(value.with(i, { ...grant, ...fields }));
        const { value: meant, error } = attempt(() => normalized(grant));
        const { bucket } = parseAddress(grant.bucket);
        const unknown = bucket && bucket !== "*" && buckets.data?.every((b) => b.Name !== bucket);
        return (
          <fieldset class="access-grant" key={i} aria-label={`Rule ${i + 1}`}>
            <div class="stack grow">
              <div class="columns fields">
                <Field
                  label="Bucket"
                  hint={
                    unknown && <span class="warn">You have no bucket named {visible(bucket)}. Check the spelling.</span>
                  }
                >
                  <Input
                    value={grant.bucket}
                    onChange={(bucket) => change({ bucket: bucket.includes("/") ? bucket : bucket.trim() })}
                    placeholder="Name, or * for all"
                    suggestions={buckets.data?.map((b) => b.Name)}
                    required
                  />
                </Field>
                <Field label="Folder" error={error} hint={meant?.bucket && <Scope grant={meant} />}>
                  <Input value={grant.folder} onChange={(folder) => change({ folder })} placeholder="Whole bucket" />
                </Field>
              </div>
              <div class="access-rights">
                {rights.map((right) => (
                  <Checkbox
                    key={right}
                    label={labels[right]}
                    hint={hints[right]}
                    value={grant[right]}
                    onChange={(on) => change({ [right]: on })}
                  />
                ))}
              </div>
              {keyStatements([grant], buckets.data ?? []).map(({ Action, Resource }) => (
                <p class={withKeys ? "hint wraps" : "warn small wraps"} key={Resource}>
                  New objects there have a KMS key. {withKeys ? "The user also gets" : "Add as JSON:"}{" "}
                  {many(Action).join(" and ")} on {Resource}.
                </p>
              ))}
            </div>
            {value.length > 1 && (
              <Button
                kind="quiet"
                icon={X}
                label={`Remove rule ${i + 1}`}
                onClick={() => onChange(value.toSpliced(i, 1))}
              />
            )}
          </fieldset>
        );
      })}
      <div>
        <Button kind="quiet" icon={Plus} onClick={() => onChange([...value, newGrant()])}>
          Add a bucket or folder
        </Button>
      </div>
    </div>
  );
}
