import type { Views } from "./view";

export const access: Views = { views: [] };
