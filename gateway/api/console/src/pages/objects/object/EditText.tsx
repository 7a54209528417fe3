import { useState } from "preact/hooks";
import { quote } from "../../../lib/command";
import { visible } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { s3 } from "../../../lib/s3";
import { FormDialog } from "../../../ui/Dialog";
import { Field, Select, TextArea } from "../../../ui/Field";
import { downloadCommand, headerFlags, localName, objectCommand } from "../commands";
import { nameOf } from "../keys";
import { type Head, hasStatus, headObject, metadataHeaders, type ObjectRef, tagHeaders } from "../store";
import { readContent, type TextContent } from "./content";
import { type Encoding, encode } from "./encoding";
import { keptHeaders, useLossCheck } from "./rewrite";
import { useFinalWarning, writeWithUndo } from "./undoable";

/** A longer text is not repeated in the command. */
const inlineMax = 4000;

async function headersOf(object: ObjectRef, head: Head): Promise<Record<string, string>> {
  return { ...metadataHeaders(head), ...(await keptHeaders(object, head)), ...(await tagHeaders(object, head)) };
}

export function EditTextDialog({ object, head, content }: { object: ObjectRef; head: Head; content: TextContent }) {
  const mark = content.text.startsWith("\ufeff") ? "\ufeff" : "";
  const original = content.text.slice(mark.length);
  const [encoding, setEncoding] = useState(content.encoding);
  // A text area has only "\n".
  const lineEnd = original.includes("\r\n") && !/(?<!\r)\n/.test(original) ? "\r\n" : "\n";
  const [text, setText] = useState(original.replace(/\r\n?/g, "\n"));
  const [etag, setETag] = useState(head.etag);
  const [theirs, setTheirs] = useState<string>();
  const shownHeaders = useQuery(() => headersOf(object, head), [], { manual: true }).data;
  const body = mark + text.replaceAll("\n", lineEnd);
  const checkLoss = useLossCheck(object, ["ACL", "tags"]);
  const warning = useFinalWarning(object, "the stored text");
  const locked =
    head.headers.has("x-amz-object-lock-mode") || head.headers.get("x-amz-object-lock-legal-hold") === "ON";

  const save = async () => {
    const encoded = new Blob([encode(body, encoding)]);
    await checkLoss();
    const headers = { ...(await headersOf(object, await headObject(object))), "If-Match": etag };
    try {
      await writeWithUndo(object, "Text saved", () => s3({ method: "PUT", ...object, headers, body: encoded }));
    } catch (error) {
      if (!hasStatus(error, 412)) throw error;
      const current = await headObject(object);
      const changed = await readContent(object, current, false);
      setETag(current.etag);
      setTheirs(changed.kind === "text" ? changed.text : "(not text)");
      throw new Error(
        "Somebody else changed this object in the meantime. Save again to replace their text with yours.",
      );
    }
  };
  const command = () => {
    const file = localName(object.key);
    const put = objectCommand("put-object", object, {
      body: file,
      ...headerFlags(shownHeaders ?? {}),
    });
    const convert = encoding === "UTF-8" ? "" : ` | iconv -f UTF-8 -t ${encoding}`;
    if (body.length <= inlineMax) return [`printf %s ${quote(body)}${convert} > ${quote(file)}`, put];
    return [downloadCommand(object), `$EDITOR ${quote(file)}`, put];
  };
  const mixed = lineEnd === "\n" && original.includes("\r");
  return (
    <FormDialog
      title={`Edit ${visible(nameOf(object.key))}`}
      submit="Save"
      impact={warning}
      wide
      onSubmit={save}
      command={command}
    >
      <Field label="Text" hint={mixed ? "This text has mixed line endings. Saving turns them all into LF." : undefined}>
        <TextArea rows={theirs === undefined ? 18 : 9} value={text} onChange={setText} />
      </Field>
      {content.encoding !== "UTF-8" && (
        <Field
          label="Save as"
          hint={encoding !== content.encoding && "A charset in the Content-Type header is not changed."}
        >
          <Select<Encoding>
            value={encoding}
            onChange={setEncoding}
            options={[
              [content.encoding, `${content.encoding} (unchanged)`],
              ["UTF-8", "UTF-8"],
            ]}
          />
        </Field>
      )}
      {locked && <p class="hint">Saving adds a version. Retention and legal hold stay with the old one.</p>}
      {theirs !== undefined && (
        <div class="stack tight">
          <h3>Their text</h3>
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
          <section class="preview preview-body" tabIndex={0} aria-label="Their text">
            <pre>{theirs}</pre>
          </section>
        </div>
      )}
    </FormDialog>
  );
}
