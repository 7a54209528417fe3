import type { Views } from "./view";

export const objects: Views = { views: [] };
