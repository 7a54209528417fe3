import type { Views } from "./view";

export const live: Views = { views: [] };
