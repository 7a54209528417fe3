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
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Times and sizes of the ring's care.
const (
	tendInterval   = time.Minute
	firstTendDelay = 10 * time.Second // after a start, which has other work
	rescanInterval = time.Hour        // for what still names an old key
	pageMax        = 100
	// tokenLifetimeMax is the longest that something lives which is sealed and not stored: sessions.
	// The rest is for gateways that have not heard of the newer key, and for clocks.
	tokenLifetimeMax = 36*time.Hour + 30*time.Minute
	// settleFor is how long this gateway must have known the newest key before it removes an older
	// one. It is measured by the monotonic clock, so a wrong wall clock cannot remove a key that
	// other gateways still encrypt with.
	settleFor = 5 * refreshInterval
	// firstRetry is how soon Tend tries again while it has not yet been able to read the ring.
	firstRetry = 250 * time.Millisecond
)

// tendState is what Tend knows. Only Tend uses it, but for now, trouble and reading.
type tendState struct {
	wake         chan struct{}     // something is to be done
	fullySlotted map[uint32]uint64 // revisions of keys that all slots open
	resealedTo   uint32            // nothing stored was sealed by an older key than this
	lastScan     time.Time
	newest       uint32    // the newest key that was read; see settleFor
	newestSince  time.Time // when it was first read; zero: the ring has not been read yet
	trouble      string    // guarded by Ring.mu
	resealers    []Resealer
	fileCheck    singleflight.Group // of the key file, by Check
}

// Resealer has the newest key seal what is kept elsewhere than in the table of access keys, and
// counts in left what can't be opened, by key: see SealedBy.
type Resealer func(ctx context.Context, newest uint32, left map[uint32]int) error

// Also adds one. Only before Tend.
func (r *Ring) Also(f Resealer) { r.tending.resealers = append(r.tending.resealers, f) }

// Tend keeps the ring in order until ctx ends: slots of this gateway open each key, the newest key
// seals all stored secrets, and a key goes that nothing can name any more. Each gateway does it,
// one small step after the other, and all that it knows is in the metadata. told hears of changes:
// why it does not work, or nil.
func (r *Ring) Tend(ctx context.Context, onChange func(error)) {
	next := time.NewTimer(firstTendDelay)
	defer next.Stop()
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
		changed := text != r.tending.trouble
		r.tending.trouble = text
		r.mu.Unlock()
		if changed {
			onChange(err)
		}
		var retry <-chan time.Time
		if r.tending.newestSince.IsZero() {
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

// Trouble is why the ring is not in order here; empty: it is.
func (r *Ring) Trouble() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tending.trouble
}

// Check reports why the newest key does not open at this gateway, or would not after a restart.
// Unlike Trouble it does not depend on Tend having run. nil: it opens, there is none, or the
// metadata or the key file does not answer.
func (r *Ring) Check(ctx context.Context) error {
	rows, err := r.rows(ctx)
	if err != nil || len(rows) == 0 {
		return nil
	}
	newest := rows[len(rows)-1]
	if _, err = r.unlockKey(newest); err != nil {
		return err
	}
	select { // the disk may hang
	case read := <-r.tending.fileCheck.DoChan("", func() (any, error) { return nil, r.checkFile(newest) }):
		if read.Err == nil && strings.HasPrefix(r.Trouble(), FileChanged) {
			r.wakeTend()
		}
		return read.Err
	case <-ctx.Done():
		return nil
	}
}

// FileChanged begins the trouble of a gateway that works only because it has its keys in memory.
// Heartbeats pass it on as text.
const FileChanged = "ring.key no longer unlocks the key ring"

// checkFile reports an error if this gateway depends on its key file, and that does not open a key.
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
	return errs.E("", errs.Locked, "%s: %s", FileChanged, why)
}

func (r *Ring) tend(ctx context.Context) error {
	rows, err := r.rows(ctx)
	if err != nil {
		return nil // the metadata are away: others tell of it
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
			r.tending.resealedTo = 0 // look at what it has sealed again, since it may open later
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
	for _, f := range r.tending.resealers {
		if err == nil {
			err = f(ctx, newest, left)
		}
	}
	if err != nil {
		return errs.Wrap("keyring.Tend", err)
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

// deletedBucketsNeed reports whether soft delete keeps a bucket whose credentials for remotes
// may be sealed by a key that is older than successor. The documents of a deleted bucket
// cannot be changed, so that key stays until the bucket is restored or gone.
func (r *Ring) deletedBucketsNeed(ctx context.Context, successor *metapb.RingRow) (bool, error) {
	if r.meta.Layout().GetCluster().GetLevel() < object.LevelSoftDelete {
		return false, nil
	}
	for q := (&metapb.HistoryQuery{KeptOnly: true, NowMs: time.Now().UnixMilli()}); ; {
		a, err := r.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_History{History: q}})
		if err != nil {
			return false, err
		}
		for _, h := range a.GetHistory().GetBuckets() {
			if b := h.Bucket; h.DeletedMs > 0 && b.HasRemotes && b.CreatedMs < successor.CreatedMs+tokenLifetimeMax.Milliseconds() {
				return true, nil
			}
		}
		if q.After = a.GetHistory().GetNext(); len(q.After) == 0 {
			return false, nil
		}
	}
}

// addSlots has all slots of now open the key. That of a former secret is not added: it is on its
// way out.
func (r *Ring) addSlots(ctx context.Context, row *metapb.RingRow) error {
	if r.tending.fullySlotted[row.Number] == row.Revision {
		return nil
	}
	r.unlockMu.Lock()
	var plain []byte
	var missing []Slot
	for _, s := range r.slots {
		by := unwrapBy(s, row)
		if by == nil && !isFormer(s) {
			missing = append(missing, s)
		}
		if by != nil {
			plain = by
		}
	}
	r.unlockMu.Unlock()
	if len(missing) > 0 && plain != nil {
		if err := r.appendSlots(row, plain, missing); err != nil {
			return err
		}
		if err := r.store(ctx, row); err != nil && !errs.Is(err, errs.Conflict) {
			return err
		}
		return nil // the next round sees what is there
	}
	r.tending.fullySlotted[row.Number] = row.Revision
	return nil
}

// resealAll has the newest key seal what older ones did, and counts what can't be opened, by key.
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

// scanAccessKeys reads all secrets that are stored, page by page.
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

// sealedBy is the number of the key that has sealed a secret; 0: it is of no known format.
func sealedBy(sealed []byte) uint32 {
	if len(sealed) < headerLen || sealed[0] != format {
		return 0
	}
	return binary.BigEndian.Uint32(sealed[1:])
}

// resealDataKeys does so with the keys that seal objects.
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

// scanDataKeys reads all keys that seal objects, page by page.
func (r *Ring) scanDataKeys(ctx context.Context, f func([]*metapb.DataKeyRow) error) error {
	if r.meta.Layout().GetCluster().GetLevel() < object.LevelSealed {
		return nil // there are none, and older coordinators would not know the question
	}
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

// DataKeyPurpose is for what a key that seals objects is sealed.
func DataKeyPurpose(id []byte, master string) string {
	return "key of objects " + hex.EncodeToString(id) + " of " + master
}

// SealedBy is the number of the key that has sealed a secret; 0: it is of no known format.
func SealedBy(sealed []byte) uint32 { return sealedBy(sealed) }

// SecretPurpose is for what the secret of an access key is sealed.
func SecretPurpose(accessKey string) string { return "secret of " + accessKey }
