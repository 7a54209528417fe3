package keyring

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/singleflight"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Intervals and limits of the background work in Tend.
const (
	tendInterval   = time.Minute
	firstTendDelay = 10 * time.Second // keeps the key derivation out of the busy time after a start
	rescanInterval = time.Hour        // between scans for secrets that still use an expired key
	pageMax        = 100
	// tokenLifetimeMax is how long a key is kept after its successor was created. Session tokens are
	// encrypted but not stored, so they cannot be re-encrypted, and they are valid for up to 36 hours.
	// The extra time allows for gateways that have not seen the newer key yet, and for clock skew.
	tokenLifetimeMax = 36*time.Hour + 30*time.Minute
	// settleFor is how long this gateway must have known the newest key before it removes an older
	// one. It is measured by the monotonic clock, so a wrong wall clock cannot remove a key that
	// other gateways still encrypt with.
	settleFor = 5 * refreshInterval
	// firstRetry is the interval at which Tend retries after the start.
	firstRetry = 250 * time.Millisecond
	// unlockWait is how long after the start Tend retries a failure before it calls onChange.
	unlockWait = 5 * time.Second
)

// tendState is the state of Tend. Other goroutines use only wake, trouble and fileCheck.
type tendState struct {
	wake         chan struct{}     // triggers a pass immediately
	fullySlotted map[uint32]uint64 // by key number, the row revision that needs no further slots
	resealedTo   uint32            // the key with which the last complete scan re-encrypted all secrets
	lastScan     time.Time
	newest       uint32    // the newest key that was read; see settleFor
	newestSince  time.Time // when the newest key was first read; zero until the ring is read
	trouble      string    // guarded by Ring.mu
	resealers    []Resealer
	fileCheck    singleflight.Group // shares one read of the key file among concurrent calls of Check
}

// A Resealer re-encrypts secrets that another package stores, such as the credentials of remotes,
// with the newest key. It counts the secrets that it cannot decrypt in left, by key number (see
// SealedBy).
type Resealer func(ctx context.Context, newest uint32, left map[uint32]int) error

// Also registers a Resealer for Tend to call after a rotation. It must be called before Tend
// starts.
func (r *Ring) Also(f Resealer) { r.tending.resealers = append(r.tending.resealers, f) }

// Tend maintains the ring until ctx is done. It wraps each key for this gateway's slots,
// re-encrypts all stored secrets with the newest key, and deletes the old keys that no secret can
// still need. Every gateway runs it, in small steps whose progress is in the metadata. onChange is
// called when the outcome changes, with the reason that maintenance fails, or with nil once it
// works again.
func (r *Ring) Tend(ctx context.Context, onChange func(error)) {
	next := time.NewTimer(firstTendDelay)
	defer next.Stop()
	began, reported := time.Now(), ""
	for {
		err := r.tend(ctx)
		if ctx.Err() != nil {
			return
		}
		text := ""
		if err != nil {
			text = errs.Plain(err)
		}
		r.mu.Lock()
		r.tending.trouble = text
		r.mu.Unlock()
		// In a store that has just grown, another gateway is about to wrap the keys for this one.
		mayBeUnlocked := err != nil && time.Since(began) < unlockWait
		if text != reported && !mayBeUnlocked {
			reported = text
			onChange(err)
		}
		var retry <-chan time.Time
		if r.tending.newestSince.IsZero() || mayBeUnlocked {
			retry = time.After(firstRetry)
		}
		select {
		case <-retry:
		case <-r.tending.wake:
		case <-next.C:
			r.deriveKeysEarly()
			next.Reset(tendInterval)
		case <-ctx.Done():
			return
		}
	}
}

// Trouble returns the error message of Tend's last pass on this gateway, or "" if that pass
// succeeded.
func (r *Ring) Trouble() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tending.trouble
}

// Check returns an error if this gateway cannot unlock the newest key, or could not after a
// restart. Unlike Trouble, it does not depend on Tend having run. It returns nil if the ring is
// empty, or if the metadata or the key file does not respond.
func (r *Ring) Check(ctx context.Context) error {
	rows, err := r.rows(ctx)
	if err != nil || len(rows) == 0 {
		return nil
	}
	newest := rows[len(rows)-1]
	if _, err = r.unlockKey(newest); err != nil {
		return err
	}
	select { // the read of the key file may hang, so also watch ctx
	case read := <-r.tending.fileCheck.DoChan("", func() (any, error) { return nil, r.checkFile(newest) }):
		if read.Err == nil && IsFileChanged(r.Trouble()) {
			r.wakeTend()
		}
		return read.Err
	case <-ctx.Done():
		return nil
	}
}

// FileChanged is the prefix of the Trouble message of a gateway whose key file is lost or changed,
// and that works only because its keys are still in memory. Heartbeats carry the message as text.
const FileChanged = "ring.key no longer unlocks the key ring"

// IsFileChanged reports whether a Trouble message, which may come from the heartbeat of another
// node, is that of a FileChangedError.
func IsFileChanged(trouble string) bool { return strings.HasPrefix(trouble, FileChanged) }

// FileChangedError is the error of Check and Tend for a key file that is lost or changed.
type FileChangedError struct{ error }

func (e FileChangedError) Unwrap() error { return e.error }

// checkFile returns an error if the key file is this gateway's only slot, and it does not unlock
// the key of row.
func (r *Ring) checkFile(row *metapb.RingRow) error {
	if len(r.slots) != 1 {
		return nil
	}
	file, ok := r.slots[0].(File)
	if !ok || unwrapBy(file, row) != nil {
		return nil
	}
	why := "it has another key"
	if key, err := file.Read(); err != nil {
		why = errs.Plain(err)
	} else if key == nil {
		why = "it is missing"
	}
	return FileChangedError{errs.E("", errs.Locked, "%s: %s", FileChanged, why)}
}

func (r *Ring) tend(ctx context.Context) error {
	rows, err := r.rows(ctx)
	if err != nil {
		return nil // the metadata is unavailable, which is reported elsewhere
	}
	var newest uint32
	if len(rows) > 0 {
		newest = rows[len(rows)-1].Number
	}
	if r.tending.newest != newest || r.tending.newestSince.IsZero() {
		r.tending.newest, r.tending.newestSince = newest, time.Now()
	}
	lockedKeys := map[uint32]error{}
	for i, row := range rows {
		if _, err := r.unlockKey(row); err != nil {
			if i == len(rows)-1 {
				return err
			}
			lockedKeys[row.Number] = err
			r.tending.resealedTo = 0 // keep rescanning, because the key may be unlocked later
			continue
		}
		if err := r.addSlots(ctx, row); err != nil {
			return errs.Wrap("keyring.Tend", err)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	if err := r.checkFile(rows[len(rows)-1]); err != nil || len(rows) == 1 {
		return err
	}
	return r.retireOldKeys(ctx, rows, lockedKeys)
}

// retireOldKeys re-encrypts all secrets with the newest key, which is the last of rows, and removes
// the older keys that nothing needs. lockedKeys has the error of each key that cannot be unlocked;
// such an error is returned only if the key still encrypts a secret.
func (r *Ring) retireOldKeys(ctx context.Context, rows []*metapb.RingRow, lockedKeys map[uint32]error) error {
	newest := rows[len(rows)-1].Number
	// Session tokens are not stored and cannot be re-encrypted, so a key must outlast its tokens.
	var expired []*metapb.RingRow
	for i, row := range rows[:len(rows)-1] {
		if time.Since(time.UnixMilli(rows[i+1].CreatedMs)) > tokenLifetimeMax && time.Since(r.tending.newestSince) > settleFor {
			expired = append(expired, row)
		}
	}
	if r.tending.resealedTo == newest && (len(expired) == 0 || time.Since(r.tending.lastScan) < rescanInterval) {
		return nil
	}
	left, err := r.resealAll(ctx, newest)
	if err != nil {
		return errs.Wrap("keyring.Tend", err)
	}
	for _, reseal := range r.tending.resealers {
		if err := reseal(ctx, newest, left); err != nil {
			return errs.Wrap("keyring.Tend", err)
		}
	}
	if len(expired) > 0 {
		r.tending.lastScan = time.Now()
	}
	if len(lockedKeys) == 0 {
		r.tending.resealedTo = newest
	}
	for _, row := range expired {
		if left[row.Number] > 0 {
			continue
		}
		if needed, err := r.deletedBucketsNeed(ctx, rows[slices.Index(rows, row)+1]); err != nil {
			return errs.Wrap("keyring.Tend", err)
		} else if needed {
			continue
		}
		row.Slots = nil
		if err := r.store(ctx, row); err != nil && !errs.Is(err, errs.Conflict) {
			return errs.Wrap("keyring.Tend", err)
		}
	}
	for number, err := range lockedKeys {
		if left[number] > 0 {
			return err
		}
	}
	return nil
}

// deletedBucketsNeed reports whether soft delete keeps a bucket whose credentials for remotes may
// be encrypted with a key that is older than successor. The documents of a deleted bucket cannot be
// changed, so that key must stay until the bucket is restored or permanently deleted.
func (r *Ring) deletedBucketsNeed(ctx context.Context, successor *metapb.RingRow) (bool, error) {
	q := &metapb.HistoryQuery{KeptOnly: true, NowMs: time.Now().UnixMilli()}
	for h, err := range metaquery.Histories(object.WithCaller(ctx, nil), r.meta.Read, q) {
		if err != nil {
			return false, err
		}
		if b := h.Bucket; h.DeletedMs > 0 && b.HasRemotes && b.CreatedMs < successor.CreatedMs+tokenLifetimeMax.Milliseconds() {
			return true, nil
		}
	}
	return false, nil
}

// addSlots wraps a key for each of this gateway's slots that cannot unlock it yet. It skips a
// Former secret, which is being phased out.
func (r *Ring) addSlots(ctx context.Context, row *metapb.RingRow) error {
	if r.tending.fullySlotted[row.Number] == row.Revision {
		return nil
	}
	r.unlockMu.Lock()
	var plain []byte
	var missing []Slot
	for _, s := range r.presentSlots() {
		by := unwrapBy(s, row)
		if by == nil && !isFormer(s) {
			missing = append(missing, s)
		}
		if by != nil {
			plain = by
		}
	}
	if plain == nil { // An encrypted ring.key is no present slot.
		plain = unwrapAny(row, r.slots)
	}
	r.unlockMu.Unlock()
	if len(missing) > 0 && plain != nil {
		if err := r.appendSlots(row, plain, r.salt(), missing); err != nil {
			return err
		}
		if err := r.store(ctx, row); err != nil && !errs.Is(err, errs.Conflict) {
			return err
		}
		return nil // the next pass checks the stored row
	}
	r.tending.fullySlotted[row.Number] = row.Revision
	return nil
}

// resealAll re-encrypts the data keys and the secrets of access keys with the newest key. It
// returns the number of secrets that it could not decrypt, by key number.
func (r *Ring) resealAll(ctx context.Context, newest uint32) (left map[uint32]int, err error) {
	left = map[uint32]int{}
	if err := r.resealDataKeys(ctx, newest, left); err != nil {
		return left, err
	}
	return left, r.scanAccessKeys(ctx, func(page []*metapb.AccessKeyRow) error {
		cmd := new(metapb.Reseal)
		for _, k := range page {
			by := sealedBy(k.Secret)
			if by == newest {
				continue
			}
			purpose := SecretPurpose(k.AccessKey)
			secret, err := r.Open(ctx, purpose, k.Secret)
			if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.Unsupported) || errs.Is(err, errs.Locked) {
				left[by]++
				continue
			}
			if err != nil {
				return err
			}
			resealed, err := r.Seal(ctx, purpose, secret)
			if err != nil {
				return err
			}
			cmd.Keys = append(cmd.Keys, &metapb.Resealed{AccessKey: k.AccessKey, Was: k.Secret, Secret: resealed})
		}
		if len(cmd.Keys) == 0 {
			return nil
		}
		_, err := r.meta.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_Reseal{Reseal: cmd}})
		return err
	})
}

// scanAccessKeys calls f with each page of the stored access keys.
func (r *Ring) scanAccessKeys(ctx context.Context, f func([]*metapb.AccessKeyRow) error) error {
	q := &metapb.RingQuery{Limit: pageMax}
	for {
		a, err := r.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Ring{Ring: q}})
		if err != nil {
			return err
		}
		page := a.GetRing().GetSealed()
		if err := f(page); err != nil || !a.GetRing().GetTruncated() || len(page) == 0 {
			return err
		}
		q = &metapb.RingQuery{Limit: pageMax, After: page[len(page)-1].AccessKey}
	}
}

// sealedBy returns the number of the key that encrypted a secret, or 0 if the format is unknown.
func sealedBy(sealed []byte) uint32 {
	if len(sealed) < headerLen || sealed[0] != format {
		return 0
	}
	return binary.BigEndian.Uint32(sealed[1:])
}

// resealDataKeys re-encrypts the data keys of objects with the newest key, except those that Vault
// encrypts. It counts the ones that it cannot decrypt in left, by key number.
func (r *Ring) resealDataKeys(ctx context.Context, newest uint32, left map[uint32]int) error {
	return r.scanDataKeys(ctx, func(page []*metapb.DataKeyRow) error {
		cmd := new(metapb.Reseal)
		for _, k := range page {
			if k.Ring == newest || k.Ring == 0 {
				continue
			}
			purpose := DataKeyPurpose(k.Id, k.Master)
			secret, err := r.Open(ctx, purpose, k.Sealed)
			if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.Unsupported) || errs.Is(err, errs.Locked) {
				left[k.Ring]++
				continue
			}
			if err != nil {
				return err
			}
			resealed, err := r.Seal(ctx, purpose, secret)
			if err != nil {
				return err
			}
			cmd.DataKeys = append(cmd.DataKeys, &metapb.ResealedDataKey{Id: k.Id, Was: k.Sealed, Sealed: resealed, Ring: sealedBy(resealed)})
		}
		if len(cmd.DataKeys) == 0 {
			return nil
		}
		_, err := r.meta.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_Reseal{Reseal: cmd}})
		return err
	})
}

// scanDataKeys calls f with each page of the data keys that encrypt objects.
func (r *Ring) scanDataKeys(ctx context.Context, f func([]*metapb.DataKeyRow) error) error {
	q := &metapb.DataKeysQuery{Limit: pageMax}
	for {
		a, err := r.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_DataKeys{DataKeys: q}})
		if err != nil {
			return err
		}
		page := a.GetDataKeys().GetKeys()
		if err := f(page); err != nil || !a.GetDataKeys().GetTruncated() || len(page) == 0 {
			return err
		}
		q = &metapb.DataKeysQuery{Limit: pageMax, After: page[len(page)-1].Id}
	}
}

// DataKeyPurpose returns the purpose, for Seal and Open, with which a data key is encrypted.
func DataKeyPurpose(id []byte, master string) string {
	return "key of objects " + hex.EncodeToString(id) + " of " + master
}

// SealedBy returns the number of the key that encrypted a secret, or 0 if the format is unknown.
func SealedBy(sealed []byte) uint32 { return sealedBy(sealed) }

// SecretPurpose returns the purpose, for Seal and Open, with which the secret of an access key is
// encrypted.
func SecretPurpose(accessKey string) string { return "secret of " + accessKey }
