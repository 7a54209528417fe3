package node

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/internal/certs"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/httpclient"
)

// ringSlots returns the ways to unlock the key ring. A cluster node uses the current and the old
// cluster secret, if they are long enough, and ring.key if that file exists. A single process uses
// ring.key, and creates the file when it stores its first secret, unless it has MinIO's KMS key.
func (n *Node) ringSlots() []keyring.Slot {
	file := keyring.File{Read: n.dir.RingKey, Repair: n.dir.RepairRingKey}
	var slots []keyring.Slot
	if m := n.opt.MinIO; m != nil && m.KMSKey != "" {
		slots = append(slots, keyring.MinIOKey(m.KMSKey))
	} else if !n.cfg.Clustered() {
		file.Make = n.dir.MakeRingKey
		return []keyring.Slot{file}
	}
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
