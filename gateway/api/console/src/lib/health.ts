// The store's status, which the side bar and several pages share.
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { StatusAnswer } from "./ops.gen";
import type { Query } from "./query";

export const StoreStatus = createContext<Query<StatusAnswer>>({ reload: () => {} });

/** Returns the status. The frame reloads it every five seconds. */
export const useStatus = (): Query<StatusAnswer> => useContext(StoreStatus);

/** A single process has a cluster ID too, but no address for other nodes. */
export const isCluster = ({ nodes }: StatusAnswer): boolean => nodes.length !== 1 || !!nodes[0]?.address;

export const serverInfo = { action: "admin:ServerInfo" };

export function healthOf({ data, error }: Query<StatusAnswer>): { tone: "good" | "warn" | "bad"; word: string } {
  if (error !== undefined || !data) return { tone: "bad", word: "Unreachable" };
  if (data.health === "healthy") return { tone: "good", word: "Healthy" };
  return data.health === "degraded" ? { tone: "warn", word: "Degraded" } : { tone: "bad", word: "Unavailable" };
}

export const canRebalance = (status: StatusAnswer): boolean => isCluster(status) || status.volumes.length > 1;
