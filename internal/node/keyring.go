package node

import (
	"context"
	"crypto/tls"
	"net"
	"path/filepath"
	"time"

	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/internal/certs"
	"minikv/internal/client/httpclient"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/ops"
)

// ringSlots returns the ways to unlock the key ring. A cluster node uses the current and the old
// cluster secret, if they are long enough, and ring.key if that file exists. A single process uses
// ring.key, and creates the file when it stores its first secret, unless it has MinIO's KMS key.
func (n *Node) ringSlots() []keyring.Slot {
	file := keyring.File{Read: n.dir.RingKey, Repair: n.dir.RepairRingKey}
	if !n.cfg.Clustered() {
		return n.ringSlotsAlone(file)
	}
	var slots []keyring.Slot
	if len(n.cfg.ClusterSecret) >= keyring.SecretLenMin {
		slots = append(slots, keyring.Secret(n.cfg.ClusterSecret))
	}
	if len(n.cfg.ClusterSecretOld) >= keyring.SecretLenMin {
		slots = append(slots, keyring.Former{Secret: keyring.Secret(n.cfg.ClusterSecretOld)})
	}
	if key, _ := n.dir.RingKey(); key != nil {
		slots = append(slots, file)
	}
	return slots
}

func (n *Node) ringSlotsAlone(file keyring.File) []keyring.Slot {
	key := n.opt.MinIOKey
	file.Encrypted, file.EncryptedBy = n.encryptedRingKeys, keyring.MinIOKey(key.Value)
	if key.Value == "" {
		file.Make = n.makeRingKeyUnlessProtected
		return []keyring.Slot{file}
	}
	if key.CreatesRingKey {
		file.Make = n.dir.MakeRingKey
	}
	file.Optional = true
	return []keyring.Slot{keyring.MinIOKey(key.Value), file}
}

const minioKeyMissing = "the store was created with " + keyring.MinIOKeyName + ", which this server lacks: start minio server with the same value again"

// makeRingKeyUnlessProtected creates ring.key, unless the store was created with MinIO's KMS key.
func (n *Node) makeRingKeyUnlessProtected() ([]byte, error) {
	for _, dir := range n.cfg.DataPaths() {
		if _, err := n.opt.files().Stat(filepath.Join(dir, datadir.MinIOKeyFile)); err == nil {
			return nil, errs.E("", errs.InvalidRequest, "cannot store secrets: %s. To keep the key beside the data instead, "+
				"remove the file %s from each data directory", minioKeyMissing, datadir.MinIOKeyFile)
		}
	}
	return n.dir.MakeRingKey()
}

func isEmptyOrLocked(ctx context.Context, ring *keyring.Ring) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	since, err := ring.Since(ctx)
	return err == nil && (since.IsZero() || ring.Check(ctx) != nil)
}

// noteRingKey says how MinIO's KMS key protects the store, unless that is complete.
func (b *backend) noteRingKey(ctx context.Context, st *ops.StatusAnswer) {
	ring := b.info.ring.Load()
	switch {
	case ring == nil:
	case b.opt.MinIOKey.IsMissing && isEmptyOrLocked(ctx, ring):
		st.Notes = append(st.Notes, minioKeyMissing)
	case b.opt.MinIOKey.Value == "":
	case b.cfg.Clustered():
		st.Notes = append(st.Notes, keyring.MinIOKeyName+" does not lock the key ring of a cluster: see minikv keyring status")
	case ring.HasKeyFile(ctx):
		_, hasOther, _ := ring.CanRelyOn(ctx, keyring.MinIOKey(b.opt.MinIOKey.Value)) // The status names a failed read.
		st.Notes = append(st.Notes, plainRingKeyNote(b.dir.RingKeyPath(), st.Level, hasOther))
	default:
		text, _ := b.dir.EncryptedRingKeys() // The status names a failed disk.
		if text != "" && keyring.MinIOKey(b.opt.MinIOKey.Value).DecryptFiles(text) == nil {
			st.Notes = append(st.Notes, datadir.EncryptedRingKeyName+" is damaged, or is encrypted under a previous "+keyring.MinIOKeyName+
				". Metadata backups from before that file need it, and that value")
		}
	}
}

// RingTrouble returns the reason why this node cannot unlock the key ring, or "" if it can.
func (b *backend) RingTrouble(ctx context.Context) string {
	if ring := b.info.ring.Load(); ring != nil {
		if err := ring.Check(ctx); err != nil {
			return errs.Plain(err)
		}
	}
	return ""
}

// Vault returns a client for the Vault server in the settings, or nil if none is configured.
func Vault(cfg *config.Config) (*kms.Vault, error) { return newVault(cfg, nil) }

// newVault is like Vault. If dial is not nil, it replaces this machine's network and proxy.
func newVault(cfg *config.Config, dial httpclient.Dialer) (*kms.Vault, error) {
	if cfg.VaultAddress == "" {
		return nil, nil
	}
	roots, err := certs.SystemPoolWith(cfg.VaultCA)
	if err != nil {
		return nil, badSetting("vault.ca: %w", err)
	}
	o := httpclient.Options{Dial: dial}
	if dial == nil {
		dialer := &net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second}
		o = httpclient.Options{
			Proxy: true, Dial: dialer.DialContext, HTTP2: true, IdleMax: 100,
			HandshakeTimeout: 10 * time.Second, ContinueTimeout: time.Second, IdleTimeout: 90 * time.Second,
		}
	}
	o.TLS = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	o.Redirect = kms.FollowStandby
	return &kms.Vault{Address: cfg.VaultAddress, Mount: cfg.VaultMount, TokenFile: cfg.VaultTokenFile, Client: httpclient.New(o)}, nil
}

// vault is like the function Vault, but the client uses Options.DialOutside.
func (n *Node) vault() (*kms.Vault, error) {
	v, err := newVault(n.cfg, n.opt.DialOutside)
	if v != nil {
		n.onClose("the connections to Vault", func() error { v.Client.CloseIdleConnections(); return nil })
	}
	return v, err
}
