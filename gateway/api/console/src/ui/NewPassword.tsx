import { useState } from "preact/hooks";
import { Field, Input } from "./Field";

/** The two fields for a new password. password() throws unless both have the same text. */
export function useNewPassword(label = "New password") {
  const [first, setFirst] = useState("");
  const [second, setSecond] = useState("");
  const mismatch = "The two passwords differ.";
  return {
    fields: (
      <>
        <Field label={label} hint="8 to 128 characters.">
          <Input type="password" value={first} onChange={setFirst} autocomplete="new-password" required />
        </Field>
        <Field label="Repeat it" error={first.startsWith(second) ? undefined : mismatch}>
          <Input type="password" value={second} onChange={setSecond} autocomplete="new-password" required />
        </Field>
      </>
    ),
    password(): string {
      if (first !== second) throw new Error(mismatch);
      return first;
    },
  };
}
