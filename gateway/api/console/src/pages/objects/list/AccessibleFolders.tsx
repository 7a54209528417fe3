import { Folder } from "lucide";
import type { Bucket } from "../../../lib/buckets";
import { Icon } from "../../../ui/Icon";
import { Badge, Name } from "../../../ui/Values";
import { folderHref, type View } from "./view";

/** Leads a user who is limited to some prefixes of a bucket to them. */
export function AccessibleFolders({ view, bucket }: { view: View; bucket?: Bucket }) {
  const prefixes = bucket?.Prefixes?.filter(({ Prefix }) => Prefix !== view.folder + view.filter) ?? [];
  if (prefixes.length === 0) return null;
  return (
    <nav class="accessible-folders stack tight" aria-labelledby="accessible-folders">
      <h2 id="accessible-folders">Folders that you can use</h2>
      {prefixes.map(({ Prefix, List, Read, Write }) => (
        <div class="row wrap" key={Prefix}>
          <a class="row grow" href={folderHref({ ...view, withDeleted: false }, Prefix)}>
            <Icon icon={Folder} />
            <Name value={Prefix} />
          </a>
          {List && <Badge>List</Badge>}
          {Read && <Badge>Read</Badge>}
          {Write && <Badge>Write</Badge>}
        </div>
      ))}
    </nav>
  );
}
