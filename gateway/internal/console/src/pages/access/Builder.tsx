import { Plus, X } from "lucide";
import { listBuckets } from "../../lib/buckets";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { Checkbox, Field, Input } from "../../ui/Field";
import { type Grant, newGrant, rights } from "./grants";
import "./access.css";

const labels = { read: "Read", write: "Write", delete: "Delete" };
const hints = { read: "List and download", write: "Upload and overwrite", delete: "Objects and versions" };

/** Edits what may be done in which buckets and folders. */
export function Builder({ value, onChange }: { value: Grant[]; onChange: (value: Grant[]) => void }) {
  const buckets = useQuery(listBuckets, []);
  return (
    <div class="stack tight">
      {value.map((grant, i) => {
        const change = (fields: Partial<Grant>) => onChange(value.with(i, { ...grant, ...fields }));
        return (
          <fieldset class="access-grant" key={i} aria-label={`Rule ${i + 1}`}>
            <div class="stack grow">
              <div class="columns fields">
                <Field label="Bucket">
                  <Input
                    value={grant.bucket}
                    onChange={(bucket) => change({ bucket: bucket.trim() })}
                    placeholder="Name, or * for all"
                    suggestions={buckets.data?.map((b) => b.Name)}
                    required
                  />
                </Field>
                <Field label="Folder">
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
