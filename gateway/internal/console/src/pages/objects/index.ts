import type { Area } from "../../lib/area";

export const objects: Area = { routes: {}, menu: [] };
