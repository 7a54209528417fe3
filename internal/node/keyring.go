package node

import (
	"context"
	"net/http"

	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/internal/config"
	"minikv/internal/errs"
)

// ringSlots returns what opens the key ring: the cluster's secrets that are long enough, and
// ring.key if it exists. A process alone makes that file when it keeps its first secret.
func (n *Node) ringSlots() []keyring.Slot {
	file := keyring.File{Read: n.dir.RingKey, Repair: n.dir.RepairRingKey}
	if !n.cfg.Clustered() {
		file.Make = n.dir.MakeRingKey
		return []keyring.Slot{file}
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

// RingTrouble is why the key ring does not open at this node; "": it does.
func (b *backend) RingTrouble(ctx context.Context) string {
	if ring := b.info.ring.Load(); ring != nil {
		if err := ring.Check(ctx); err != nil {
			return errs.Plain(err)
		}
	}
	return ""
}

// Vault is the one that the settings name; nil: none.
func Vault(cfg *config.Config) *kms.Vault {
	if cfg.VaultAddress == "" {
		return nil
	}
	return &kms.Vault{
		Address: cfg.VaultAddress, Mount: cfg.VaultMount, TokenFile: cfg.VaultTokenFile,
		Client: &http.Client{CheckRedirect: kms.FollowStandby},
	}
}

// vault is Vault with the node's dialer.
func (n *Node) vault() *kms.Vault {
	v := Vault(n.cfg)
	if v != nil && n.opt.DialOutside != nil {
		v.Client.Transport = &http.Transport{DialContext: n.opt.DialOutside}
		n.onClose("the connections to Vault", func() error { v.Client.CloseIdleConnections(); return nil })
	}
	return v
}
