import { Eraser, FolderOpen, Undo2 } from "lucide";
import { op } from "../../lib/admin";
import { count } from "../../lib/format";
import { isDenied } from "../../lib/http";
import type { BucketState } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { href, navigate } from "../../lib/router";
import { openDialog } from "../../ui/Dialog";
import { Menu } from "../../ui/Menu";
import { Card } from "../../ui/Page";
import { Loaded } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Values";
import { undoRight } from "./state";

async function listDeleted(signal: AbortSignal): Promise<BucketState[]> {
  const all: BucketState[] = [];
  for (let after: string | undefined; ;) {
    const page = await op("undo/status", { deleted: true, after }, signal);
    all.push(...page.buckets);
    if (!page.next) return all;
    after = page.next;
  }
}

async function purge(state: BucketState): Promise<void> {
  const { Purge } = await import("./History");
  openDialog(<Purge state={state} />);
}

/** The oldest moment selects the bucket among the deleted ones of its name. */
const restore = async ({ bucket, oldest }: BucketState) =>
  (await import("./Restore")).openRestore(
    "Restore a deleted bucket",
    { bucket, undelete: true, to: oldest },
    { latest: true },
  );

/** The buckets that soft delete keeps. existing has the names that are in use. */
export function DeletedBuckets({ filter, existing }: { filter: string; existing: string[] }) {
  const query = useQuery(listDeleted, []);
  const rows = query.data?.filter((b) => b.bucket.includes(filter)) ?? [];
  if (isDenied(query.error) || (rows.length === 0 && query.error === undefined)) return null;
  const menu = (b: BucketState) => {
    const unavailable = existing.includes(b.bucket)
      ? "Another bucket has this name. Delete that one first."
      : undefined;
    return (
      <Menu
        label={`Actions for the deleted bucket ${b.bucket}`}
        items={[
          { label: "Restore", icon: Undo2, needs: undoRight("Restore", b.bucket), unavailable, run: () => restore(b) },
          {
            label: "Show its objects",
            icon: FolderOpen,
            unavailable,
            run: () => navigate(href(["buckets", b.bucket], { kept: "1" })),
          },
          { label: "Purge", icon: Eraser, danger: true, needs: undoRight("Configure", b.bucket), run: () => purge(b) },
        ]}
      />
    );
  };
  return (
    <Card title="Deleted buckets" description="Soft delete keeps them with their objects and settings." flush>
      <Loaded query={query}>
        {() => (
          <Table
            label="Kept by soft delete"
            rows={rows}
            rowKey={(b) => `${b.bucket} ${b.oldest}`}
            columns={[
              { title: "Name", sort: (b) => b.bucket, cell: (b) => b.bucket },
              { title: "Kept objects", numeric: true, cell: (b) => count(b.objects) },
              { title: "Deleted", sort: (b) => b.deleted_ms ?? 0, cell: (b) => <Time value={b.deleted_ms ?? 0} /> },
              { title: "Expires", cell: (b) => <Time value={(b.deleted_ms ?? 0) + b.seconds * 1000} /> },
              { title: "", cell: menu },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
