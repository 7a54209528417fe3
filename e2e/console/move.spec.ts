// A move does not take an object out of its KMS key.
import { button, createBucket, dialog, objectsRoute, row, rowAction } from "./harness/objects";
import { addUser, expect, shownCommand, signIn, test } from "./harness/test";

const keyHeader = "x-amz-server-side-encryption-aws-kms-key-id";

for (const [who, Action] of Object.entries({ all: ["s3:*"], few: ["s3:*Object", "s3:List*"] })) {
  test(`a move with ${who} rights keeps the KMS key, unless the target names one`, async ({ page, store }) => {
    const [source, plain, named] = [`kms-${who}`, `kms-${who}-plain`, `kms-${who}-named`];
    const keyOf = async (bucket: string, key: string) =>
      (await store.s3Request("HEAD", bucket, key)).headers.get(keyHeader);
    for (const bucket of [source, plain, named]) await createBucket(store, bucket, true);
    for (const Name of [source, named]) await store.admin("kms/CreateKey", { Name });
    const body = `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>
      <SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>${named}</KMSMasterKeyID>
      </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>`;
    await store.s3("PUT", named, "", { query: "encryption", body });
    await store.s3("PUT", named, "first", { body: "text" });
    const headers = { "x-amz-server-side-encryption": "aws:kms", [keyHeader]: source };
    for (const key of ["one", "two", "three"]) await store.s3("PUT", source, key, { headers, body: "text" });
    const own = await keyOf(source, "one");

    const user = await addUser(store, source, [{ Effect: "Allow", Action: [...Action, "kms:*"], Resource: "*" }]);
    await signIn(page, store.first.consoleURL + objectsRoute(source, {}), user);
    for (const [key, bucket] of Object.entries({ one: source, two: plain, three: named })) {
      await rowAction(page, key, "Move");
      await page.getByLabel("To bucket").fill(bucket);
      await page.getByLabel("To folder").fill("out");
      expect(await shownCommand(dialog(page))).toContain("minikv mv");
      await button(dialog(page), "Move").click();
      await expect(dialog(page)).toBeHidden();
      await expect(row(page, key)).toBeHidden();
      expect(await keyOf(bucket, `out/${key}`)).toBe(bucket === named ? await keyOf(named, "first") : own);
    }
  });
}
