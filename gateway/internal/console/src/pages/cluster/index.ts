import { ChartLine, ClipboardList, HardDrive, Scale, Send, Server, SlidersHorizontal, Wrench } from "lucide";
import type { Area } from "../../lib/area";
import { serverInfo as needs } from "../../lib/health";

export const cluster: Area = {
  routes: {
    nodes: async () => (await import("./Nodes")).Nodes,
    disks: async () => (await import("../storage/Disks")).Disks,
    deliveries: async () => (await import("../delivery/Workers")).Workers,
    rebalance: async () => (await import("./Rebalance")).Rebalance,
    maintenance: async () => (await import("./Maintenance")).Maintenance,
    settings: async () => (await import("./Settings")).Settings,
    metrics: async () => (await import("./Metrics")).Metrics,
    audit: async () => (await import("./Audit")).Audit,
  },
  menu: [
    { section: "Cluster", label: "Nodes", icon: Server, path: "nodes", needs },
    { section: "Cluster", label: "Disks and pools", icon: HardDrive, path: "disks", needs },
    { section: "Cluster", label: "Rebalancing", icon: Scale, path: "rebalance", needs },
    { section: "Cluster", label: "Maintenance", icon: Wrench, path: "maintenance", needs },
    { section: "Cluster", label: "Settings", icon: SlidersHorizontal, path: "settings", needs },
    {
      section: "Monitoring",
      label: "Metrics",
      icon: ChartLine,
      path: "metrics",
      needs: { action: "admin:Prometheus" },
    },
    { section: "Monitoring", label: "Deliveries", icon: Send, path: "deliveries", needs },
    { section: "Monitoring", label: "Audit log", icon: ClipboardList, path: "audit", needs },
  ],
};
