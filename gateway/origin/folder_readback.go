package origin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/origin/rows"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// readBack reads every copy whose original is still in the folder, because the operator is about to
// delete the originals. It names the largest directories that are no longer needed, but never the
// bucket's own, which must exist as long as it is the origin.
func (p *pass) readBack(ctx context.Context) error {
	p.setState(ops.FolderVerifying)
	advise := p.s.folder.space.isDurable() && p.s.mover() == nil && !p.s.isPaused(ctx)
	_, err := p.readBackDirectory(ctx, "", advise)
	return err
}

// readBackDirectory reports whether nothing below a prefix is needed. Otherwise, if advise is set,
// it names the entries that are not.
func (p *pass) readBackDirectory(ctx context.Context, prefix string, advise bool) (removable bool, err error) {
	needed, removable := map[string]bool{}, prefix != ""
	for k, err := range p.from.List(p.doc.Bucket, miniofolder.ListOptions{Prefix: prefix, Delimiter: "/", Versions: true, Leftovers: true}) {
		if err != nil {
			return false, err
		}
		// The key a and the prefix a/ share a directory. The key comes first.
		name, done := strings.TrimSuffix(k.Name, "/"), false
		if k.IsPrefix {
			done, err = p.readBackDirectory(ctx, k.Name, advise && !needed[name])
		} else {
			done, err = p.readBackKey(ctx, k)
		}
		if err != nil {
			return false, err
		}
		removable = removable && done
		if k.Name != prefix {
			needed[name] = needed[name] || !done
		}
	}
	if removable || !advise {
		return removable, nil
	}
	err = p.s.CheckFolderUnchanged(ctx)
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		for _, drive := range p.from.Paths() {
			if err == nil && !needed[name] && filepath.IsLocal(name) && filepath.Clean(name) == name {
				err = p.name(ops.FoundRemovable, filepath.Join(drive, p.doc.Bucket, name), "")
			}
		}
	}
	return false, err
}

// readBackKey reports whether the folder has nothing of a key that the store needs.
func (p *pass) readBackKey(ctx context.Context, k *miniofolder.Key) (done bool, err error) {
	if k.Stray != nil {
		return false, p.count(k, []*miniofolder.Loss{k.Stray}, false, nil)
	}
	if err := p.nameNotes(k); err != nil {
		return false, err
	}
	if k.Unlisted || !isKey(k.Name) || len(k.Versions) == 0 {
		return false, nil
	}
	local, err := p.s.localVersion(ctx, p.row.Name, k.Name, "")
	if err != nil {
		return false, err
	}
	if local.Row == nil && !local.Known && p.row.Origin != 0 {
		return false, p.noteUncopied(k)
	}
	for _, v := range k.Versions {
		err := p.readVersion(ctx, k.Name, idOf(v))
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		if err != nil {
			return false, p.count(k, nil, false, fmt.Errorf("its copy cannot be read: %w", err))
		}
	}
	return k.Leftovers == 0 && len(rows.Losses(k)) == 0, p.report(p.totals)
}

// nameNotes reports the notes and leftovers of a key. It logs all of them even if a report fails,
// and returns the first error.
func (p *pass) nameNotes(k *miniofolder.Key) (err error) {
	notes := slices.Clone(k.Notes)
	if k.Leftovers > 0 {
		notes = append(notes, fmt.Sprintf("%d leftovers are not copied: too few drives have them, so MinIO did not serve them either", k.Leftovers))
	}
	for _, note := range notes {
		reportErr := p.name(ops.FoundNote, k.Name, note)
		err = cmp.Or(err, reportErr)
	}
	return err
}

var errAppeared = errors.New("it has appeared in the folder during the copy")

// noteUncopied is for a key that is still only in the folder. If the pass has left out no key, this
// one has appeared since.
func (p *pass) noteUncopied(k *miniofolder.Key) error {
	if len(p.lost) > 0 || p.totals.Failed+p.left.keys > 0 {
		return nil
	}
	return p.count(k, nil, false, errAppeared)
}

// readVersion reads a local version, which verifies its checksums. Clients may have deleted it.
func (p *pass) readVersion(ctx context.Context, key, id string) error {
	// That service may read every object, whatever the policies say.
	ask := objects.Ask{Who: iam.ReplicationService, Action: iam.GetObject, Bucket: object.Bucket(p.row.Name), Key: object.Key(key)}
	req := objects.GetRequest{Version: id, WantBody: true}
	_, r, err := p.s.objects.Open(ctx, ask, req, func(o *objects.Object) (off, n uint64, err error) {
		if o.Row.GetSeal().GetKind() == object.SealedByCustomer || o.Size == 0 { // a client has replaced or deleted it
			return 0, 0, io.EOF
		}
		return 0, o.Size, nil
	})
	if err == io.EOF {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = r.WriteTo(io.Discard)
	return cmp.Or(err, r.Close())
}
