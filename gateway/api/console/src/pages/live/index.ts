import { Activity, ScrollText } from "lucide";
import type { Area } from "../../lib/area";

export const live: Area = {
  routes: {
    requests: async () => (await import("./Requests")).Requests,
    log: async () => (await import("./Log")).Log,
  },
  menu: [
    {
      section: "Monitoring",
      label: "Requests",
      icon: Activity,
      path: "requests",
      keywords: "trace top errors",
      needs: { action: "admin:ServerTrace" },
    },
    { section: "Monitoring", label: "Log", icon: ScrollText, path: "log", needs: { action: "admin:ConsoleLog" } },
  ],
};
