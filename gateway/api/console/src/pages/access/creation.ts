// A user, group or role is created in several requests, any of which can fail.
import { useRef } from "preact/hooks";
import { isNotFound, messageOf } from "../../lib/http";

/** Keeps what a failed attempt has created out of the way of the next one. */
export function useCreation() {
  const pendingUndo = useRef<(() => Promise<unknown>) | undefined>(undefined);
  const removeHalfMade = async () => {
    await pendingUndo.current?.().catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
    });
    pendingUndo.current = undefined;
  };
  const finishOrUndo = async (finish: () => Promise<unknown>, undo: () => Promise<unknown>) => {
    try {
      await finish();
    } catch (error) {
      pendingUndo.current = undo;
      await removeHalfMade().catch(() => {
        throw new Error(`It was created, but its setup failed. Submit again to start over. ${messageOf(error)}`);
      });
      throw error;
    }
  };
  return { removeHalfMade, finishOrUndo };
}
