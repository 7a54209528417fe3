import { LayoutDashboard } from "lucide";
import type { Area } from "../../lib/area";
import { serverInfo } from "../../lib/health";

export const overview: Area = {
  routes: { "": async () => (await import("./Overview")).Overview },
  menu: [{ section: "", label: "Overview", icon: LayoutDashboard, path: "", needs: serverInfo }],
};
