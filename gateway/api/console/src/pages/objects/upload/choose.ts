// The two ways to start an upload: the browser's file chooser, and a drop on the page.

import { useEffect, useState } from "preact/hooks";
import { toast } from "../../../ui/Toast";
import { chosenFiles, droppedFiles } from "./files";
import { addUploads } from "./queue";

// The browser may discard an input that nothing refers to while its chooser is open.
let input: HTMLInputElement;

export function chooseUpload(bucket: string, folder: string, kind: "files" | "folder"): void {
  input = document.createElement("input");
  Object.assign(input, { type: "file", multiple: true, webkitdirectory: kind === "folder" });
  input.onchange = () => addUploads(bucket, folder, chosenFiles(input.files ?? []));
  input.click();
}

/** Uploads what is dropped anywhere on the page. Returns whether files are being dragged over it. */
export function useDrop(bucket: string, folder: string, refusal: string | undefined): boolean {
  const [dragging, setDragging] = useState(false);
  useEffect(() => {
    // Entering an element comes before leaving the previous one.
    let depth = 0;
    const handle = (event: DragEvent) => {
      if (!event.dataTransfer?.types.includes("Files")) return;
      event.preventDefault();
      if (document.querySelector("dialog[open]")) {
        event.dataTransfer.dropEffect = "none";
        return;
      }
      if (event.type === "dragenter") depth++;
      if (event.type === "dragleave") depth = Math.max(0, depth - 1);
      if (event.type === "drop") {
        depth = 0;
        if (refusal) toast(refusal, "bad");
        else addUploads(bucket, folder, droppedFiles(event.dataTransfer));
      }
      setDragging(depth > 0);
    };
    const listening = new AbortController();
    for (const type of ["dragenter", "dragover", "dragleave", "drop"] as const) {
      document.addEventListener(type, handle, { signal: listening.signal });
    }
    return () => listening.abort();
  }, [bucket, folder, refusal]);
  return dragging;
}
