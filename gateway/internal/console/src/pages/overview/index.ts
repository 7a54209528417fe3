import type { Area } from "../../lib/area";

export const overview: Area = { routes: {}, menu: [] };
