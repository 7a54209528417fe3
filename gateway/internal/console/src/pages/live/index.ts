import type { Area } from "../../lib/area";

export const live: Area = { routes: {}, menu: [] };
