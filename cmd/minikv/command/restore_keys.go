package command

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"minikv/cmd/minikv/progress"
	"minikv/coordinator"
	"minikv/coordinator/backupfile"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/internal/config"
	minioenv "minikv/internal/minio/minioenv"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/node"
	"minikv/internal/node/datadir"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// vaultTimeout limits how long a restore waits for Vault.
const vaultTimeout = 15 * time.Second

// keyCheck checks whether the secrets that unlock a backup's encrypted data are available. They are
// not part of the backup: they are ring.key, the cluster secret and the keys in Vault.
type keyCheck struct {
	data string // the data directory that is being restored
	// flags and the environment supply the settings of the node that will serve the store.
	flags *pflag.FlagSet
	// missing describes the unavailable keys. reportMissing sets it.
	missing string
	// ring is the key ring of the backup. reportMissing sets it.
	ring []*metapb.RingRow
	// kmsKey is the value of MINIO_KMS_SECRET_KEY, if that is usable. reportMissing sets it.
	kmsKey string
	// sourceIsProtected is whether the directory of --from-coordinator has KMSFile.
	sourceIsProtected bool
}

// reportMissing prints a warning if the key ring or the Vault keys of the backup with header h
// cannot be unlocked here. It is called before anything is restored.
func (o *keyCheck) reportMissing(ctx context.Context, e *env, line *progress.Line, h backupfile.Header) error {
	var unusable error
	if o.kmsKey, unusable = kmsKeyOfEnvironment(); unusable != nil {
		if err := line.Print(e.err, "minikv: the restore ignores a KMS key that it cannot use: %s\n", unusable); err != nil {
			return err
		}
	}
	ring, vault, err := coordinator.OuterKeys(h)
	if err != nil || len(ring)+len(vault) == 0 {
		return err
	}
	o.ring = ring
	cfg, err := config.Load(o.flags, os.Environ())
	if cfg == nil && o.flags.Changed("config") {
		return usageError{err}
	}
	// A configuration that was loaded but failed validation is good enough to find the keys.
	if cfg == nil {
		if err := line.Print(e.err, "minikv: cannot load the settings to check for encryption keys: %s\n", err); err != nil {
			return err
		}
		cfg = config.Default()
	}
	var lacks []string
	var slots []keyring.Slot
	if key, err := datadir.ReadRingKey(e.files(), o.data); key != nil && err == nil {
		slots = keyring.FileSlots(key)
	}
	for _, s := range []string{cfg.ClusterSecret, cfg.ClusterSecretOld} {
		if s != "" {
			slots = append(slots, keyring.Secret(s))
		}
	}
	if o.kmsKey != "" {
		encrypted, _ := datadir.ReadEncryptedRingKeys(e.files(), o.data) // Without them, the warning follows.
		key := keyring.MinIOKey(o.kmsKey)
		slots = append(append(slots, key), keyring.FileSlots(key.DecryptFiles(encrypted)...)...)
	}
	if by := keyring.Lacking(ring, slots...); by != "" {
		lacks = append(lacks, fmt.Sprintf("stored access keys and encrypted objects cannot be decrypted here yet: they were locked with %s. "+
			"Copy the previous ring.key or ring.key.encrypted to %s, "+
			"start the server with the previous cluster-secret or MINIO_KMS_SECRET_KEY, or pass one of them to minikv keyring unlock",
			by, o.data))
	}
	ctx, cancel := context.WithTimeout(ctx, vaultTimeout)
	defer cancel()
	server, err := node.Vault(cfg)
	if err != nil {
		lacks = append(lacks, err.Error())
	}
	if names := kms.Lacking(ctx, server, vault); names != "" {
		lacks = append(lacks, "encrypted objects cannot be decrypted here yet: they need these Vault keys: "+names+". Start the server with vault.address and vault.token-file")
	}
	for _, text := range lacks {
		if err := line.Print(e.err, "minikv: %s\n", text); err != nil {
			return err
		}
	}
	o.missing = strings.Join(lacks, "; ")
	return nil
}

// kmsKeyOfEnvironment returns the value of MINIO_KMS_SECRET_KEY, or "" if it is not set.
func kmsKeyOfEnvironment() (string, error) {
	vars, _ := minioenv.Read(os.Environ()) // MinIO's other settings must not stop a restore.
	key, err := vars.OptionalKMSKey()
	if err != nil || key == "" {
		return "", err
	}
	if _, _, err := miniofolder.ParseKMSKey(key); err != nil {
		return "", err
	}
	return key, nil
}

// protect keeps the store from creating a ring.key if MINIO_KMS_SECRET_KEY unlocks its key ring. If
// the ring is empty, the variable protects a new directory, as it does for a new store.
func (o *keyCheck) protect(dir *datadir.Dir) error {
	if o.sourceIsProtected {
		return datadir.MarkMinIOKey(dir)
	}
	if o.kmsKey == "" || keyring.Lacking(o.ring, keyring.MinIOKey(o.kmsKey)) != "" {
		return nil
	}
	founded, err := dir.Founded()
	if err != nil {
		return err
	}
	isExistingStore := founded || dir.Disks != nil
	if len(o.ring) == 0 && isExistingStore {
		return nil
	}
	return datadir.MarkMinIOKey(dir)
}

// kmsKeyNotice says what unlocks a store that was restored from a repository with a KMS key. An
// interrupted restore without the key can have left a ring.key.
func kmsKeyNotice(fs vfs.FS, dirs []string) string {
	for _, dir := range dirs {
		if hasFile(fs, dir, "ring.key") {
			return fmt.Sprintf("MINIO_KMS_SECRET_KEY does not protect the store yet, because %s has a ring.key: "+
				"start minio server with the same value, which encrypts that file.", dir)
		}
	}
	return "MINIO_KMS_SECRET_KEY takes the place of ring.key: start minio server with the same value."
}

func hasFile(fs vfs.FS, dir, name string) bool {
	_, err := fs.Stat(filepath.Join(dir, name))
	return err == nil
}

// peekHeader returns the header of a backup and a reader for the whole backup, including the
// header. If the header cannot be parsed, it returns an empty one and leaves the error to the
// restore.
func peekHeader(in io.Reader) (h backupfile.Header, whole io.Reader) {
	var read bytes.Buffer
	if b, err := backupfile.NewReader(io.TeeReader(in, &read)); err == nil {
		h = b.Header
	}
	return h, io.MultiReader(&read, in)
}
