import { Archive, ChartLine, ClipboardList, HardDrive, Scale, Send, Server, SlidersHorizontal, Wrench } from "lucide";
import type { Area } from "../../lib/area";
import { canRebalance, serverInfo as needs } from "../../lib/health";

export const cluster: Area = {
  routes: {
    nodes: async () => (await import("./Nodes")).Nodes,
    disks: async () => (await import("../storage/Disks")).Disks,
    deliveries: async () => (await import("../delivery/Workers")).Workers,
    rebalance: async () => (await import("./Rebalance")).Rebalance,
    backups: async () => (await import("./Backups")).Backups,
    maintenance: async () => (await import("./Maintenance")).Maintenance,
    settings: async () => (await import("./Settings")).Settings,
    metrics: async () => (await import("./Metrics")).Metrics,
    audit: async () => (await import("./Audit")).Audit,
  },
  menu: [
    { section: "Cluster", label: "Nodes", icon: Server, path: "nodes", keywords: "servers raft quorum drain", needs },
    {
      section: "Cluster",
      label: "Disks and pools",
      icon: HardDrive,
      path: "disks",
      keywords: "drives volumes capacity space erasure coding",
      needs,
    },
    { section: "Cluster", label: "Rebalancing", icon: Scale, path: "rebalance", needs, when: canRebalance },
    { section: "Cluster", label: "Backups", icon: Archive, path: "backups", keywords: "repository disaster", needs },
    {
      section: "Cluster",
      label: "Maintenance",
      icon: Wrench,
      path: "maintenance",
      keywords: "metadata backup verify repair heal scrub compact jobs",
      needs,
    },
    {
      section: "Cluster",
      label: "Settings",
      icon: SlidersHorizontal,
      path: "settings",
      keywords: "configuration",
      needs,
    },
    {
      section: "Monitoring",
      label: "Metrics",
      icon: ChartLine,
      path: "metrics",
      keywords: "graphs prometheus",
      needs: { action: "admin:Prometheus" },
    },
    {
      section: "Monitoring",
      label: "Deliveries",
      icon: Send,
      path: "deliveries",
      keywords: "webhooks events targets workers",
      needs,
    },
    { section: "Monitoring", label: "Audit log", icon: ClipboardList, path: "audit", needs },
  ],
};
