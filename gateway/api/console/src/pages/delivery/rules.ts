// A bucket's notification configuration, as one list of rules.
import { aws } from "../../lib/command";
import { s3, s3XML } from "../../lib/s3";
import { children, text, texts, toXML } from "../../lib/xml";
import type { Setting } from "../buckets/documents";

/** For the ARN's element in XML: the names of the list and of the ARN in the AWS CLI's JSON. */
const kinds = {
  Queue: ["QueueConfigurations", "QueueArn"],
  Topic: ["TopicConfigurations", "TopicArn"],
  CloudFunction: ["LambdaFunctionConfigurations", "LambdaFunctionArn"],
} as const;

type Kind = keyof typeof kinds;

export interface Rule {
  id?: string;
  arn: string;
  events: string[];
  prefix: string;
  suffix: string;
}

function kindOf({ arn }: Rule): Kind {
  const service = arn.split(":")[2];
  return service === "sns" ? "Topic" : service === "lambda" ? "CloudFunction" : "Queue";
}

function filtersOf({ prefix, suffix }: Rule) {
  const filters = Object.entries({ prefix, suffix }).flatMap(([Name, Value]) => (Value ? { Name, Value } : []));
  return filters.length > 0 ? filters : undefined;
}

function decode(e: Element): Rule {
  const filters = children(e, "Filter", "S3Key", "FilterRule");
  const filter = (name: string) =>
    text(
      filters.find((f) => text(f, "Name").toLowerCase() === name),
      "Value",
    );
  return {
    id: text(e, "Id") || undefined,
    arn: text(e, e.localName.replace("Configuration", "")),
    events: texts(e, "Event"),
    prefix: filter("prefix"),
    suffix: filter("suffix"),
  };
}

function encode(rule: Rule): string {
  const [kind, FilterRule] = [kindOf(rule), filtersOf(rule)];
  const Filter = FilterRule && { S3Key: { FilterRule } };
  return toXML(`${kind}Configuration`, { Id: rule.id, [kind]: rule.arn, Event: rule.events, Filter });
}

function toJSON(rules: Rule[]): object {
  const lists: Record<string, object[]> = {};
  for (const rule of rules) {
    const [[list, arn], FilterRules] = [kinds[kindOf(rule)], filtersOf(rule)];
    const Filter = FilterRules && { Key: { FilterRules } };
    lists[list] = [...(lists[list] ?? []), { Id: rule.id, [arn]: rule.arn, Events: rule.events, Filter }];
  }
  return lists;
}

const query = { notification: "" };

/** With skipTest, saving sends no test event, which a target that is down would refuse. */
export const notifications = (skipTest: boolean): Setting<Rule[]> => ({
  action: "s3:PutBucketNotification",
  load: async (bucket, signal) => [...(await s3XML({ bucket, query, signal })).children].map(decode),
  save: (bucket, rules = []) =>
    s3({
      method: "PUT",
      bucket,
      query,
      headers: skipTest ? { "x-amz-skip-destination-validation": "true" } : {},
      body: `<NotificationConfiguration>${rules.map(encode).join("")}</NotificationConfiguration>`,
    }).catch((error: Error) => {
      error.message = error.message.replace(
        /set x-amz-skip-destination-validation: true/,
        'clear "Test the targets first"',
      );
      throw error;
    }),
  command: (bucket, rules = []) =>
    aws(["s3api", "put-bucket-notification-configuration"], {
      bucket,
      "notification-configuration": toJSON(rules),
      "skip-destination-validation": skipTest,
    }),
});
