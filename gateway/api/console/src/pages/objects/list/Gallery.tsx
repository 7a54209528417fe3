// The rows of a folder as tiles, with thumbnails of the images.

import { useEffect, useRef, useState } from "preact/hooks";
import { visible } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { navigate } from "../../../lib/router";
import { Button } from "../../../ui/Button";
import { openDialog } from "../../../ui/Dialog";
import { Icon } from "../../../ui/Icon";
import { Badge, Name } from "../../../ui/Values";
import { ticketFor } from "../download";
import { iconOf } from "../icons";
import { imageOf, imagesOf, Lightbox } from "../Lightbox";
import type { Entry, ObjectRef } from "../store";
import type { Marks } from "./marks";

// The server makes no thumbnails, so the browser loads and scales whole images. These bound its memory.
const imageBytesMax = 16 << 20;
const tilesMax = 60;

/** Loads its image when it comes into view. */
function Thumbnail({ row, image }: { row: Entry; image?: ObjectRef }) {
  const box = useRef<HTMLSpanElement>(null);
  const [state, setState] = useState<"waiting" | "seen" | "broken">("waiting");
  useEffect(() => {
    if (state !== "waiting") return;
    const observer = new IntersectionObserver((all) => all.some((e) => e.isIntersecting) && setState("seen"));
    observer.observe(box.current as Element);
    return () => observer.disconnect();
  }, [state]);
  const wanted = state === "seen" && row.size <= imageBytesMax ? image : undefined;
  const ticket = useQuery(async (signal) => wanted && ticketFor(wanted, "show", signal), [wanted], {
    manual: true,
  }).data;
  return (
    <span class="thumbnail" ref={box}>
      {ticket ? (
        <img src={ticket.url} alt="" decoding="async" onError={() => setState("broken")} />
      ) : (
        <Icon icon={iconOf(row.key)} size={32} />
      )}
    </span>
  );
}

interface Props {
  bucket: string;
  folder: string;
  rows: Entry[];
  marks: Marks;
  /** The key of a row to show first. */
  first?: string;
  onFirst: (key: string) => void;
  hrefOf: (row: Entry) => string;
  onEdge: (edge: "start" | "end") => void;
}

export function Gallery({ bucket, folder, rows, marks, first, onFirst, hrefOf, onEdge }: Props) {
  const start =
    rows.length > tilesMax
      ? Math.max(
          0,
          rows.findIndex(({ key }) => key === first),
        )
      : 0;
  const [previous, next] = [start > 0 && rows[Math.max(0, start - tilesMax)], rows[start + tilesMax]];
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (start + 2 * tilesMax > rows.length) onEdge("end");
    if (start < tilesMax) onEdge("start");
  }, [start, rows]);
  useEffect(() => {
    box.current?.scrollTo(0, 0);
  }, [first]);
  const tile = (row: Entry) => {
    const name = row.key.slice(folder.length) || row.key;
    const image = imageOf(bucket, row);
    const open = () =>
      image ? openDialog(<Lightbox images={imagesOf(bucket, rows)} first={row.key} />) : navigate(hrefOf(row));
    return (
      <li key={`${row.modified} ${row.key}`} class={row.kind}>
        <button type="button" aria-label={visible(name)} onClick={open}>
          <Thumbnail row={row} image={image} />
        </button>
        <label class="row">
          <input
            type="checkbox"
            aria-label={`Select ${visible(name)}`}
            checked={marks.has(row)}
            onChange={() => marks.toggle(row)}
          />
          <Name value={name} />
          {(row.kind === "marker" || row.emptied) && <Badge>Deleted</Badge>}
        </label>
      </li>
    );
  };
  return (
    <div class="gallery" ref={box}>
      <ul aria-label="Objects">{rows.slice(start, start + tilesMax).map(tile)}</ul>
      {(previous || next) && (
        <div class="table-more row">
          <Button disabled={!previous} onClick={() => previous && onFirst(previous.key)}>
            Previous page
          </Button>
          <Button disabled={!next} onClick={() => next && onFirst(next.key)}>
            Next page
          </Button>
        </div>
      )}
    </div>
  );
}
