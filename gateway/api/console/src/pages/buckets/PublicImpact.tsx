import { visible } from "../../lib/format";
import { Impact } from "../../ui/Impact";
import { Affected } from "./Affected";
import { isWrite, type Opening, openingsText } from "./openings";

/** Each count is a search, and a policy can have hundreds of resources. */
const countedMax = 5;

/** Returns the prefix that a pattern stands for, if its only wildcard is a final *. */
const prefixOf = (pattern: string) => /^((?:[^*?$]|\$\{[*?$]\})*)\*$/.exec(pattern)?.[1]?.replace(/\$\{(.)\}/g, "$1");

interface Props {
  bucket: string;
  openings: Opening[];
  /** Whether the change puts the ACLs of objects into effect again. */
  objectACLs?: boolean;
  /** Whether the form's button already says that it makes data public. */
  explicit?: boolean;
}

/** Shows what a change of a bucket's access rules gives to everyone, if anything. */
export function PublicImpact({ bucket, openings, objectACLs, explicit }: Props) {
  if (openings.length === 0 && !objectACLs) return null;
  const writes = openings.some(isWrite);
  return (
    <Impact
      tone={writes ? "bad" : "warn"}
      accept={!explicit && (writes ? "Allow public write access" : "Allow public access")}
    >
      {[...Map.groupBy(openings, (o) => o.keys)].map(([keys, group], i) => {
        const prefix = prefixOf(keys);
        return (
          <div key={i}>
            <strong>{openingsText(group)}:</strong>{" "}
            {keys === "*" ? "the whole bucket" : <code>{visible(`${bucket}/${keys}`)}</code>}
            {prefix !== undefined && i < countedMax && <Affected label="At present" bucket={bucket} prefix={prefix} />}
          </div>
        );
      })}
      {objectACLs && <p>Any object that was stored with a public ACL becomes public again.</p>}
    </Impact>
  );
}
