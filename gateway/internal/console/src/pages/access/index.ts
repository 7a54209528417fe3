import type { Area } from "../../lib/area";

export const access: Area = { routes: {}, menu: [] };
