// The images of a list, one at a time.

import { ChevronLeft, ChevronRight, Download, ImageOff } from "lucide";
import { createContext } from "preact";
import { useEffect, useState } from "preact/hooks";
import { count, visible } from "../../lib/format";
import { messageOf } from "../../lib/http";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { Dialog } from "../../ui/Dialog";
import { Empty } from "../../ui/States";
import { download, ticketFor } from "./download";
import { extensionOf, nameOf } from "./keys";
import type { Entry, ObjectRef } from "./store";

/** Returns where a row's image can be read, if its name is that of an image that browsers show. */
export function imageOf(bucket: string, { kind, key, last }: Entry): ObjectRef | undefined {
  if (!/^(png|jpe?g|gif|webp|avif|svg)$/.test(extensionOf(key))) return undefined;
  return kind === "object" ? { bucket, key } : last;
}

export const imagesOf = (bucket: string, rows: Entry[] = []): ObjectRef[] =>
  rows.flatMap((row) => imageOf(bucket, row) ?? []);

/** The images of the list beside an object's details. */
export const ListedImages = createContext<ObjectRef[]>([]);

export function Lightbox({ images, first }: { images: ObjectRef[]; first: string }) {
  const [index, setIndex] = useState(() => images.findIndex(({ key }) => key === first));
  const [broken, setBroken] = useState(-1);
  const image = images[index] as ObjectRef;
  const name = visible(nameOf(image.key));
  const ticket = useQuery((signal) => ticketFor(image, "show", signal), [image], { manual: true });
  const step = (by: number) => setIndex((i) => (i + by + images.length) % images.length);
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (by && !event.altKey) step(by);
    };
    document.addEventListener("keydown", onKey);
    return () => document.removeEventListener("keydown", onKey);
  }, []);
  const footer = (
    <>
      <Button icon={Download} label="Download" onClick={() => download(image)} />
      <span class="muted grow tabular" role="status">
        {count(index + 1)} of {count(images.length)}
      </span>
      <Button icon={ChevronLeft} label="Previous" onClick={() => step(-1)} />
      <Button icon={ChevronRight} label="Next" onClick={() => step(1)} />
    </>
  );
  return (
    <Dialog title={name} class="preview-dialog lightbox" footer={footer}>
      <div class="lightbox-image">
        {ticket.error !== undefined || broken === index ? (
          <Empty icon={ImageOff} title="This image cannot be shown">
            {ticket.error !== undefined && messageOf(ticket.error)}
          </Empty>
        ) : (
          ticket.data && <img src={ticket.data.url} alt={`Preview of ${name}`} onError={() => setBroken(index)} />
        )}
      </div>
    </Dialog>
  );
}
