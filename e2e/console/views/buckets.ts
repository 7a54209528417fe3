import type { Views } from "./view";

export const buckets: Views = { views: [{ name: "buckets", route: "#/buckets", shows: "customer-invoices" }] };
