// The notification targets, which the operator defines in the gateways' settings.
import { Send, Webhook } from "lucide";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { duration, visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { ShowCommand } from "../../ui/Command";
import { Dialog, openDialog } from "../../ui/Dialog";
import { Card } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Badge } from "../../ui/Values";

function Test({ target }: { target: string }) {
  const query = useQuery((signal) => op("notify/test", { target }, signal), [target], { manual: true });
  return (
    <Dialog title={`Test of ${target}`}>
      <p>Each gateway sends one test event.</p>
      <Loaded query={query} rows={2}>
        {({ results }) =>
          results.map(({ gateway, error, duration_ms: ms }) => (
            <Notice key={gateway} tone={error ? "bad" : "good"} title={gateway}>
              {error ? visible(error) : `Delivered in ${duration(ms / 1000)}.`}
            </Notice>
          ))
        }
      </Loaded>
      <ShowCommand command={minikv(["notify", "test", target])} />
    </Dialog>
  );
}

export function Targets() {
  const query = useQuery((signal) => op("notify/targets", {}, signal), []);
  const silent = query.data?.missing.map((m) => m.node).join(", ");
  return (
    <Card
      title="Notification targets"
      description={`They are defined by the setting notify.targets.${silent ? ` No answer from ${silent}.` : ""}`}
      flush
    >
      <Loaded query={query} rows={2}>
        {({ targets, gateways }) => (
          <Table
            label="Notification targets"
            rows={targets}
            rowKey={(t) => `${t.id} ${t.gateways}`}
            columns={[
              {
                title: "Name",
                cell: (t) => (
                  <div class="row wrap">
                    <strong>{t.name}</strong>
                    {t.gateways.length < gateways.length && <Badge tone="warn">Only on {t.gateways.join(", ")}</Badge>}
                  </div>
                ),
              },
              { title: "Type", cell: (t) => t.type },
              { title: "Address", cell: (t) => <code class="wraps">{visible(t.address)}</code> },
              { title: "ARN", optional: true, cell: (t) => <code class="wraps">{t.arn ?? t.minio_arn}</code> },
              {
                title: "",
                cell: (t) => (
                  <Button
                    icon={Send}
                    label={`Test ${t.name}`}
                    needs="root"
                    onClick={() => openDialog(<Test target={t.id} />)}
                  >
                    Test
                  </Button>
                ),
              },
            ]}
            empty={
              <Empty icon={Webhook} title="No targets">
                Add a webhook, SQS, NATS, Kafka or AMQP target to the server's settings, and reload them with SIGHUP.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
