import { useEffect } from "preact/hooks";
import { Dialog, openDialog } from "../ui/Dialog";
import { Facts } from "../ui/Values";
import { openPalette } from "./Palette";

const shortcuts = {
  "Search pages, buckets, users and actions": "Ctrl K",
  "Filter the list": "/",
  "Move in a list of objects": "↑ ↓",
  Open: "Enter",
  Select: "Space",
  "Select a range": "Shift ↑ ↓",
  "Delete the selection": "Delete",
  "Close a dialog or the details": "Esc",
  "Show this list": "?",
};

export function showShortcuts(): void {
  openDialog(
    <Dialog title="Keyboard shortcuts">
      <Facts rows={Object.entries(shortcuts).map(([action, keys]) => [action, <kbd key={keys}>{keys}</kbd>])} />
    </Dialog>,
  );
}

export function useShortcuts(): void {
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.defaultPrevented || document.querySelector("dialog[open]")) return;
      const typing = (event.target as Element).closest?.("input, textarea, select, [contenteditable]");
      if (event.key === "k" && (event.ctrlKey || event.metaKey)) openPalette();
      else if (event.key === "/" && !typing) document.querySelector<HTMLElement>("main [type=search]")?.focus();
      else if (event.key === "?" && !typing) showShortcuts();
      else return;
      event.preventDefault();
    };
    document.addEventListener("keydown", onKey);
    return () => document.removeEventListener("keydown", onKey);
  }, []);
}
