import { elementScroll, observeElementOffset, observeElementRect, Virtualizer } from "@tanstack/virtual-core";
import type { RefObject } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

/**
 * Returns the indexes of the rows to render in a scrolling element: those in view, and `kept`,
 * which has the keyboard's focus.
 */
export function useVisibleRows(scroller: RefObject<HTMLElement | null>, count: number, rowHeight: number, kept = -1) {
  const [, render] = useState({});
  const options = {
    count,
    overscan: 8,
    getScrollElement: () => scroller.current,
    estimateSize: () => rowHeight,
    scrollToFn: elementScroll,
    observeElementRect,
    observeElementOffset,
    onChange: () => render({}),
  };
  const [virtualizer] = useState(() => new Virtualizer<HTMLElement, HTMLElement>(options));
  virtualizer.setOptions(options);
  useLayoutEffect(() => virtualizer._didMount(), []);
  useLayoutEffect(() => virtualizer._willUpdate());
  useLayoutEffect(() => virtualizer.measure(), [rowHeight]);
  const rows = virtualizer.getVirtualItems().map((item) => item.index);
  return kept < 0 || rows.includes(kept) ? rows : [...rows, kept].sort((a, b) => a - b);
}
