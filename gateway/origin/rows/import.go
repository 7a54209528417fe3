package rows

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/minio/sha256-simd"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// plan is what can be imported of one key.
type plan struct {
	versions []object.ImportedVersion // oldest first
	lost     []*miniofolder.Loss
}

func planOf(k *miniofolder.Key, versioned bool) *plan {
	p := new(plan)
	if _, err := object.ParseKey(k.Name); err != nil {
		p.lost = append(p.lost, unsupported(err))
		return p
	}
	for i, v := range slices.Backward(k.Versions) {
		described, loss := Describe(v)
		p.versions = append(p.versions, described)
		if loss != nil {
			p.giveUp(len(p.versions)-1, loss, versioned && i == 0 && k.Loss == nil)
		}
	}
	if k.Loss == nil {
		return p
	}
	p.lost = append(p.lost, k.Loss)
	if !versioned || len(p.versions) == 0 {
		p.versions = nil
		return p
	}
	// A newer version may be missing. The marker's ID is the same in each run, so a run can resume.
	id := sha256.Sum256([]byte(k.Name))
	p.versions = append(p.versions, markerFor(&metapb.ObjectRow{Uuid: id[:16], ModifiedMs: k.Versions[0].Modified.UnixMilli()}))
	return p
}

// giveUp removes an unreadable version, or replaces it with a delete marker.
func (p *plan) giveUp(i int, loss *miniofolder.Loss, withMarker bool) {
	p.lost = append(p.lost, loss)
	if withMarker {
		p.versions[i] = markerFor(p.versions[i].Row)
	} else {
		p.versions = slices.Delete(p.versions, i, i+1)
	}
}

func markerFor(row *metapb.ObjectRow) object.ImportedVersion {
	marker := &metapb.ObjectRow{Uuid: row.Uuid, NullVersion: row.NullVersion, ModifiedMs: row.ModifiedMs, DeleteMarker: true}
	return object.ImportedVersion{Row: marker}
}

// Losses returns the losses of a key that its metadata reveals.
func Losses(k *miniofolder.Key) []*miniofolder.Loss { return planOf(k, true).lost }

// Import passes the versions of a key to write, oldest first, unless the key has a loss that is not
// accepted. An accepted loss leaves out its version. A delete marker then takes the place of the
// current version, so that no older one becomes current.
//
// Damage of the data shows only when write reads it. write must then return that error before it
// opens another version, or errs.BadDigest with the version's ID in its message. If the loss is
// accepted, write is called again.
func Import(k *miniofolder.Key, versioned bool, accepted []string, write func([]object.ImportedVersion) error) (lost []*miniofolder.Loss, written bool, err error) {
	p := planOf(k, versioned)
	unaccepted := func(l *miniofolder.Loss) bool { return !slices.Contains(accepted, l.Property) }
	for len(p.versions) > 0 && !slices.ContainsFunc(p.lost, unaccepted) {
		watched, opened := slices.Clone(p.versions), -1
		for i, v := range p.versions {
			watched[i].Open = func(offset, length int64) (io.ReadCloser, error) {
				opened = i
				return v.Open(offset, length)
			}
		}
		err := write(watched)
		loss, _ := errors.AsType[*miniofolder.Loss](err)
		if errs.Is(err, errs.BadDigest) {
			loss = &miniofolder.Loss{Property: miniofolder.LostDamaged, Reason: errs.Message(err)}
			// An empty version is never opened.
			opened = slices.IndexFunc(p.versions, func(v object.ImportedVersion) bool {
				return strings.Contains(loss.Reason, object.VersionID(v.Row))
			})
		}
		if loss == nil || opened < 0 {
			return p.lost, err == nil, err
		}
		p.giveUp(opened, loss, versioned && opened == len(p.versions)-1)
	}
	return p.lost, false, nil
}
