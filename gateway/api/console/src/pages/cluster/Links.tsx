import { delay } from "../../lib/format";
import type { StatusLink } from "../../lib/ops.gen";
import { Card } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Status } from "../../ui/Values";

function RoundTrip({ link }: { link: StatusLink }) {
  if (link.up) return <>{delay(link.round_trip_seconds ?? 0)}</>;
  return (
    <span title={link.cause}>
      <Status tone="bad">{link.broken ? "Broken" : "Down"}</Status>
    </span>
  );
}

/** The round-trip times of a cluster, with a row for each node that reports them. */
export function Links({ links }: { links: StatusLink[] }) {
  const names = (end: (link: StatusLink) => string) => [...new Set(links.map(end))].toSorted();
  const column = (to: string) => ({
    title: `To ${to}`,
    numeric: true,
    cell: (from: string) => {
      const link = links.find((l) => l.from === from && l.to === to);
      return link && <RoundTrip link={link} />;
    },
  });
  return (
    <Card
      title="Round-trip times"
      description="A link is broken if the other node runs, but does not respond over it."
      flush
    >
      <Table
        label="Round-trip times"
        rows={names((l) => l.from)}
        rowKey={(from) => from}
        columns={[{ title: "From", cell: (from) => <strong>{from}</strong> }, ...names((l) => l.to).map(column)]}
      />
    </Card>
  );
}
