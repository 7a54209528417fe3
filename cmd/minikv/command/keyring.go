package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/keyring"
	"minikv/internal/textenc"
)

func newKeyring(e *env) *cobra.Command {
	status := &cobra.Command{Use: "status", Short: "Show whether the key ring is unlocked and what each key encrypts", Args: noArgs}
	runCall(e, status, func(ctx context.Context, cl *client.Client, _ []string) (*keyring.Status, error) {
		st := new(keyring.Status)
		return st, callAdmin(ctx, cl, "keyring/GetKeyring", request{}, st)
	}, func(st *keyring.Status) error { return showKeyring(e, st) })

	rotate := &cobra.Command{Use: "rotate", Short: "Rotate the key ring: create a new encryption key", Args: noArgs,
		Long: "Create a new key, which encrypts all new secrets. Stored secrets are re-encrypted within " +
			"minutes. The old key is deleted after 36 hours, when all session tokens that it encrypted " +
			"have expired.\n\n" +
			"Data keys protected by Vault are re-encrypted with the newest version of their Vault key. " +
			"The command fails if one of them cannot be."}
	lost := rotate.Flags().Bool("lost", false, "rotate even if the key ring can never be unlocked again; existing access keys remain "+
		"unusable, and new ones can be created")
	runCall(e, rotate, func(ctx context.Context, cl *client.Client, _ []string) (noResult, error) {
		return noResult{}, callAdmin(ctx, cl, "keyring/RotateKeyring", request{"Lost": *lost}, &noResult{})
	}, printNothing)

	unlock := &cobra.Command{Use: "unlock FILE", Short: "Unlock the key ring with a previous secret", Args: oneArg("file"),
		Example: "  minikv keyring unlock /backup/ring.key\n  pass show old-cluster-secret | minikv keyring unlock -",
		Long: "Unlock the key ring with the secret that protected it earlier, for example after a restore " +
			"on another machine. FILE is a previous ring.key or ring.key.encrypted, or contains a previous cluster-secret or MINIO_KMS_SECRET_KEY. Use " +
			"- for standard input.\n\n" +
			"Afterwards the current secrets unlock the key ring, too. A single server creates a ring.key " +
			"if it has none, unless MINIO_KMS_SECRET_KEY has protected the store."}
	type unlocked struct{ UnlockedKeys int }
	runCall(e, unlock, func(ctx context.Context, cl *client.Client, args []string) (unlocked, error) {
		var a unlocked
		text, err := formerSecret(e, args[0])
		if err != nil {
			return a, err
		}
		err = callAdmin(ctx, cl, "keyring/UnlockKeyring", request{"Secret": text}, &a)
		return a, err
	}, func(a unlocked) error {
		said := fmt.Sprintf("%d keys unlocked", a.UnlockedKeys)
		if a.UnlockedKeys == 0 {
			said = "the key ring was already unlocked"
		}
		_, err := fmt.Fprintln(e.out, said)
		return err
	})
	return parentCommand("keyring", "Manage the keys that encrypt stored secrets",
		"Manage the key ring. Its keys encrypt the secret access keys and the objects' data keys "+
			"that are stored in the metadata. These commands require root credentials.", status, rotate, unlock)
}

// formerSecretMax limits the bytes read by minikv keyring unlock. It exceeds the size of any
// cluster secret or ring.key file.
const formerSecretMax = 4096

func formerSecret(e *env, name string) (string, error) {
	from := e.in
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return "", usageError{err}
		}
		defer f.Close()
		from = f
	}
	text, err := io.ReadAll(io.LimitReader(from, formerSecretMax))
	if err != nil {
		return "", err
	}
	text, err = textenc.Decode(inputName(name), text)
	return strings.TrimSpace(string(text)), err
}

func showKeyring(e *env, st *keyring.Status) error {
	if st.Trouble != "" {
		fmt.Fprintln(e.out, "trouble:", st.Trouble)
	}
	if len(st.Keys) == 0 {
		_, err := fmt.Fprintln(e.out, "no keys yet: one is created when the first secret is stored")
		return err
	}
	for _, s := range st.Slots {
		fmt.Fprintf(e.out, "%s unlocks %d of %d keys\n", s.Name, s.Opens, len(st.Keys))
	}
	var rows [][]string
	for _, k := range st.Keys {
		rows = append(rows, []string{fmt.Sprint(k.Number), time.UnixMilli(k.CreatedMs).UTC().Format(time.RFC3339), yesNo(k.Opens),
			strings.Join(k.LockedBy, ", "), fmt.Sprint(k.Secrets), fmt.Sprint(k.DataKeys)})
	}
	return table(e.out, "KEY CREATED OPENS LOCKED-BY SECRETS DATA-KEYS", rows)
}
