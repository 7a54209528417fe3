import { Maximize2, Pencil } from "lucide";
import { useContext, useMemo, useState } from "preact/hooks";
import { bytes, visible } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { Button } from "../../../ui/Button";
import { Dialog, openDialog } from "../../../ui/Dialog";
import { Segmented, Select } from "../../../ui/Field";
import { Loaded } from "../../../ui/States";
import { extensionOf, nameOf } from "../keys";
import { Lightbox, ListedImages } from "../Lightbox";
import type { Head, ObjectRef } from "../store";
import { type Content, hexDump, readContent, type TextContent, typeOf } from "./content";
import { detectSeparator, parseCSV, separators } from "./csv";
import { EditTextDialog } from "./EditText";
import { onObject } from "./editing";

/** A table has a cell for each value, so it shows much less than the text does. */
const rowsMax = 200;
const columnsMax = 50;

const modes: ["table" | "text", string][] = [
  ["table", "Table"],
  ["text", "Text"],
];

function textNotes({ text, encoding, gzip, size, whole }: TextContent, separator: string) {
  const moreRows = separator && parseCSV(text, separator, rowsMax + 2).length > rowsMax + 1;
  return [
    gzip && "gzip",
    encoding !== "UTF-8" && encoding,
    moreRows ? `The first ${rowsMax} rows` : !whole && `The first ${bytes(size)}`,
  ];
}

export function Preview({ object, head, readOnly }: { object: ObjectRef; head: Head; readOnly?: boolean }) {
  const images = useContext(ListedImages);
  const [unplayable, setUnplayable] = useState("");
  const [mode, setMode] = useState<"table" | "text">("table");
  const media = unplayable !== head.etag;
  const query = useQuery((signal) => readContent(object, head, media, signal), [object, head.etag, media], {
    manual: true,
  });
  const extension = extensionOf(object.key.replace(/\.gz$/i, ""));
  const tabular = /^[ct]sv$/.test(extension) || /^text\/(csv|tab-separated)/.test(typeOf(head));
  const text = query.data?.kind === "text" ? query.data.text : "";
  const [chosen, setChosen] = useState<{ etag: string; separator: string }>();
  const detected = useMemo(
    () => (tabular ? detectSeparator(text, extension === "tsv" ? "\t" : ",") : ""),
    [text, tabular, extension],
  );
  const separator = tabular && chosen?.etag === head.etag ? chosen.separator : detected;
  const name = visible(nameOf(object.key));

  const render = (content: Content) => {
    const table = content.kind === "text" && mode === "table" ? separator : "";
    const body = (large: boolean) => (
      <Body content={content} name={name} separator={table} large={large} onError={() => setUnplayable(head.etag)} />
    );
    const enlarge = () =>
      openDialog(
        content.kind === "media" && images.some(({ key }) => key === object.key) ? (
          <Lightbox images={images} first={object.key} />
        ) : (
          <Dialog title={name} class="preview-dialog">
            {body(true)}
          </Dialog>
        ),
      );
    const notes = [
      !media && "The browser cannot show this as media",
      content.kind === "binary" && `The first ${bytes(content.start.length)} in hexadecimal`,
      ...(content.kind === "text" ? textNotes(content, table) : []),
    ];
    return (
      <div class="preview">
        {body(false)}
        <div class="row wrap preview-tools">
          {content.kind === "text" && separator && (
            <Segmented label="Show as" value={mode} onChange={setMode} options={modes} />
          )}
          {table && (
            <Select
              label="Separator"
              value={table}
              onChange={(to) => setChosen({ etag: head.etag, separator: to })}
              options={separators}
            />
          )}
          <p class="muted small grow">{notes.filter(Boolean).join(" · ") || (separator ? "" : "Preview")}</p>
          {content.kind === "text" && content.whole && !object.versionId && !readOnly && (
            <Button
              kind="quiet"
              icon={Pencil}
              label="Edit text"
              needs={onObject("s3:PutObject", object)}
              onClick={() => openDialog(<EditTextDialog object={object} head={head} content={content} />)}
              unavailable={content.gzip ? "A compressed text cannot be edited here. Download it instead." : undefined}
            />
          )}
          <Button kind="quiet" icon={Maximize2} label="Enlarge preview" onClick={enlarge} />
        </div>
      </div>
    );
  };
  return (
    <Loaded query={query} rows={4}>
      {render}
    </Loaded>
  );
}

interface BodyProps {
  content: Content;
  name: string;
  /** Set to show a text as a table. */
  separator: string;
  large: boolean;
  onError: () => void;
}

function Body({ content, name, separator, large, onError }: BodyProps) {
  const label = `Preview of ${name}`;
  if (content.kind === "media") {
    const { url, type } = content.ticket;
    if (type === "pdf") return <iframe class="preview-body" src={url} title={label} />;
    const Player = type === "video" ? "video" : "audio";
    return (
      <div class={`preview-body preview-${type}`}>
        {type === "image" ? (
          <img src={url} alt={label} onError={onError} />
        ) : (
          <Player src={url} controls preload="metadata" aria-label={label} onError={onError} />
        )}
      </div>
    );
  }
  const shown = () => {
    if (content.kind === "binary") return <pre class="preview-hex">{hexDump(content.start, large ? 16 : 8)}</pre>;
    if (content.text === "") return <p class="muted">This object is empty.</p>;
    return separator ? <Records text={content.text} separator={separator} /> : <pre>{content.text}</pre>;
  };
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <section class="preview-body" tabIndex={0} aria-label={label}>
      {shown()}
    </section>
  );
}

function Records({ text, separator }: { text: string; separator: string }) {
  const cut = (row: string[]) => (row.length > columnsMax ? [...row.slice(0, columnsMax), "…"] : row);
  const [names = [], ...rows] = useMemo(() => parseCSV(text, separator, rowsMax + 1).map(cut), [text, separator]);
  return (
    <table>
      <thead>
        <tr>
          {names.map((name, i) => (
            <th key={i} scope="col">
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, i) => (
          <tr key={i}>
            {row.map((value, j) => (
              <td key={j}>{value}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
