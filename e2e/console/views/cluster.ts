import type { Views } from "./view";

export const cluster: Views = { views: [] };
