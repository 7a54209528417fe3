import type { Area } from "../../lib/area";

export const cluster: Area = { routes: {}, menu: [] };
