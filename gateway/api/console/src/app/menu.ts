import type { MenuEntry } from "../lib/area";
import { useStatus } from "../lib/health";
import { useRefusal } from "../lib/permissions";
import { areas } from "./areas";

/** Returns the menu entries that the user is allowed to open. */
export function useMenu(): MenuEntry[] {
  const status = useStatus().data;
  return areas
    .flatMap((area) => area.menu)
    .filter((entry) => useRefusal(entry.needs) === "" && (!status || !entry.when || entry.when(status)));
}
