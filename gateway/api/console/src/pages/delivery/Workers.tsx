import { Send } from "lucide";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { isDenied } from "../../lib/http";
import type { BucketWorker } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { Targets } from "./Targets";
import { problemOf, WorkerTable } from "./WorkerTable";

const inTrouble = (w: BucketWorker) => Number(!!(w.error || problemOf(w)));

export function Workers() {
  const query = useQuery((signal) => op("worker/list", {}, signal), [], { poll: 3000 });
  return (
    <Page
      title="Deliveries"
      description="Workers send the changes of buckets to notification targets and to other S3 servers."
      command={minikv(["worker", "ls"])}
    >
      <Card title="Workers" flush>
        <Loaded query={query}>
          {({ workers }) => (
            <WorkerTable
              withBucket
              workers={workers.toSorted((a, b) => inTrouble(b) - inTrouble(a))}
              empty={
                <Empty icon={Send} title="No workers">
                  Add a rule on the Notifications or Replication tab of a bucket.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Card>
      {!isDenied(query.error) && <Targets />}
    </Page>
  );
}
