package node

// A store that has had a ring.key ends as protected as one that was created with MinIO's KMS key.
// That waits for the newest format level, because the previous release needs the plain file for the
// backups that only it unlocks.

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"minikv/gateway"
	"minikv/gateway/keyring"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/object"
	"minikv/internal/throttle"
)

// These are the pauses between two attempts to encrypt ring.key. After a success, a disk that
// returns can bring the file back.
const (
	ringKeyRetry   = time.Second
	ringKeyRecheck = time.Minute
)

// protectRingKey encrypts ring.key if that is due, and later whenever it becomes due.
func (n *Node) protectRingKey(ctx context.Context, g *gateway.Gateway) {
	if n.opt.MinIOKey.Value == "" || n.cfg.Clustered() {
		return
	}
	pause := n.tryToEncryptRingKey(ctx, g)
	n.background("the encryption of ring.key", func(ctx context.Context) {
		for throttle.Sleep(ctx, throttle.Align(pause)) == nil {
			pause = n.tryToEncryptRingKey(ctx, g)
		}
	})
}

// tryToEncryptRingKey returns the pause before the next attempt.
func (n *Node) tryToEncryptRingKey(ctx context.Context, g *gateway.Gateway) time.Duration {
	if !g.Objects.HasLevel(object.LevelEncryptedRingKey) {
		return ringKeyRetry
	}
	isDone, err := n.encryptRingKey(ctx, g.Ring)
	if err != nil && ctx.Err() == nil {
		n.log.Warn("cannot replace ring.key with an encrypted copy", zap.Error(err))
	}
	if isDone || err != nil {
		return ringKeyRecheck
	}
	return ringKeyRetry
}

func (n *Node) encryptRingKey(ctx context.Context, ring *keyring.Ring) (isDone bool, _ error) {
	key := keyring.MinIOKey(n.opt.MinIOKey.Value)
	isPlain, err := n.dir.HasPlainRingKey()
	if err != nil {
		return false, err
	}
	if isPlain {
		if can, _, err := ring.CanRelyOn(ctx, key); !can {
			return false, err
		}
		if err := n.dir.EncryptRingKeys(key.EncryptFile); err != nil {
			return false, err
		}
		n.log.Warn("ring.key is now encrypted, so the store needs "+keyring.MinIOKeyName+": keep it set, and back it up",
			zap.String("file", datadir.EncryptedRingKeyName))
	}
	encrypted, err := n.dir.EncryptedRingKeys()
	if err != nil || encrypted == "" || ring.HasKeyFile(ctx) {
		return true, err
	}
	return true, errs.Wrap("rotating the key ring", ring.RotateFromFile(ctx))
}

func (n *Node) encryptedRingKeys() string {
	text, _ := n.dir.EncryptedRingKeys() // Without them, the ring reports what it lacks.
	return text
}

// plainRingKeyNote says what becomes of the ring.key of a store that has MinIO's KMS key.
func plainRingKeyNote(path string, level uint32, hasOtherSecret bool) string {
	exposed := fmt.Sprintf("the volume alone decrypts the store, because it has %s. ", path)
	if hasOtherSecret {
		return exposed + "That file stays, because the store has also run with another " + keyring.MinIOKeyName +
			" or a cluster-secret. Make sure that this server has the right value, and run minikv keyring rotate"
	}
	if level < object.LevelEncryptedRingKey {
		return exposed + fmt.Sprintf("At format level %d, that file is replaced with a copy that is encrypted under %s. "+
			"From then on the store needs that variable: keep it set, and back it up",
			object.LevelEncryptedRingKey, keyring.MinIOKeyName)
	}
	return exposed + "It is replaced with an encrypted copy about a minute after " + keyring.MinIOKeyName +
		" unlocks all keys in minikv keyring status, unless it is a link, or the log says why it cannot be"
}
