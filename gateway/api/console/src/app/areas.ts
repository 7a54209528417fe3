import type { Area } from "../lib/area";
import { access } from "../pages/access";
import { buckets } from "../pages/buckets";
import { cluster } from "../pages/cluster";
import { live } from "../pages/live";
import { objects } from "../pages/objects";
import { overview } from "../pages/overview";

/** The order is that of the menu entries within a section. */
export const areas: Area[] = [overview, buckets, objects, access, cluster, live];
