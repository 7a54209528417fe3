package identity

// This file keeps the identities that `minikv import` has created in sync with their source.
//
// Each such row has a stamp in its Imported field: the source, and a digest of the row as the
// import left it. Any local change invalidates the digest, and later imports then leave the row
// alone.

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// createdMax limits the number of imported identities that the account's row lists. Each takes 9
// bytes.
const createdMax = 30_000

func digestOf(values ...any) string {
	text, _ := json.Marshal(values) // cannot fail for these simple values
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

func sorted(all []string) []string { return slices.Sorted(slices.Values(all)) }

// stampOf computes the stamp for the current contents of a user, group or policy row. It returns ""
// if this import leaves no stamps.
func (i *importer) stampOf(row *metapb.IdentityRow) string {
	if i.source == "" {
		return ""
	}
	text := ""
	if row.Kind == object.KindPolicy {
		text = credcache.DefaultVersion(row).GetDocument()
	}
	return i.source + " " + digestOf(row.Name, row.Path, row.Disabled, sorted(row.Attached), sorted(row.Groups),
		object.Names(row.Inline), object.Names(row.Tags), text, slices.Contains(row.AccessKeys, row.Name))
}

// keyStampOf computes the stamp of an access key. The digest leaves out the secret, which could
// otherwise be guessed offline. Instead, setSecret clears the stamp when the secret changes.
func (i *importer) keyStampOf(key *metapb.AccessKeyRow) string {
	if i.source == "" {
		return ""
	}
	return i.source + " " + digestOf(key.Owner, key.Disabled, key.ExpiresMs, key.Policy, key.Name, key.Description)
}

// owns reports whether an import from this source wrote the row and it has not been changed locally
// since.
func (i *importer) owns(row *metapb.IdentityRow) bool {
	return row.Imported != "" && row.Imported == i.stampOf(row)
}

func (i *importer) ownsKey(key *metapb.AccessKeyRow) bool {
	return key.Imported != "" && key.Imported == i.keyStampOf(key)
}

// fromThisSource reports whether a stamp was written by an import from this source, even if the row
// has been changed since.
func (i *importer) fromThisSource(stamp string) bool {
	return i.source != "" && strings.HasPrefix(stamp, i.source+" ")
}

// loadCreated reads which identities earlier imports from this source have created.
func (i *importer) loadCreated(d *Draft) error {
	account, err := d.self()
	if err != nil {
		return err
	}
	for line := range strings.Lines(account.Imported) {
		if i.fromThisSource(line) {
			for _, id := range strings.Fields(line)[1:] {
				i.created[id] = false
			}
		}
	}
	return nil
}

// mayCreate returns an error if the identity was imported earlier and then deleted locally, so that
// it is not recreated.
func (i *importer) mayCreate(kind, name string) error {
	if _, was := i.created[digestOf(kind, name)]; was {
		return fail(InvalidInput, "It was imported and then deleted here: it stays deleted.")
	}
	return nil
}

// saveCreated stores in the account's row which of the source's current identities were created by
// an import.
func (i *importer) saveCreated() error {
	if i.source == "" || i.dryRun {
		return nil
	}
	maps.DeleteFunc(i.created, func(_ string, atSource bool) bool { return !atSource })
	ids := slices.Sorted(maps.Keys(i.created))
	_, err := i.runAction(func(d *Draft) (Taken, error) {
		account, err := d.self()
		if err != nil {
			return Taken{}, err
		}
		lines := slices.DeleteFunc(slices.Collect(strings.Lines(account.Imported)), i.fromThisSource)
		if room := createdMax - len(strings.Fields(strings.Join(lines, ""))); len(ids) > 0 && room > 0 {
			lines = append(lines, i.source+" "+strings.Join(ids[:min(len(ids), room)], " ")+"\n")
		}
		if text := strings.Join(sorted(lines), ""); text != account.Imported {
			account.Imported = text
			d.Put(account)
		}
		return Taken{}, nil
	})
	return err
}

// removeDeletedAtSource deletes the imported identities that the source no longer has. It deletes
// keys first and policies last, so that no caller gains permissions in between.
func (i *importer) removeDeletedAtSource() error {
	if i.source == "" {
		return nil
	}
	gone := map[string][]string{}
	_, err := i.runAction(func(d *Draft) (Taken, error) {
		clear(gone)
		account, err := d.self()
		if err != nil {
			return Taken{}, err
		}
		keys := slices.Clone(account.AccessKeys)
		for kind, number := range kindNumbers {
			rows, err := d.listAll(number)
			if err != nil {
				return Taken{}, err
			}
			for _, row := range rows {
				keys = append(keys, row.AccessKeys...)
				if i.fromThisSource(row.Imported) && !i.atSource[kind+" "+row.Name] {
					gone[kind] = append(gone[kind], row.Name)
					if kind == KindUser { // the key with the user's name is deleted together with the user
						keys = without(keys, row.Name)
					}
				}
			}
		}
		for some := range slices.Chunk(keys, pageMax) {
			rows, err := d.Keys(some...)
			if err != nil {
				return Taken{}, err
			}
			for _, key := range rows {
				if i.fromThisSource(key.Imported) && !i.atSource[KindKey+" "+key.AccessKey] {
					gone[KindKey] = append(gone[KindKey], key.AccessKey)
				}
			}
		}
		return Taken{}, nil
	})
	for _, kind := range []string{KindKey, KindUser, KindGroup, KindPolicy} {
		for _, name := range gone[kind] {
			if err != nil {
				return err
			}
			err = i.changeOne(kind, name, func(d *Draft) (Taken, error) {
				if kind == KindKey {
					return i.removeKey(d, name)
				}
				return i.removeRow(d, kindNumbers[kind], name)
			})
		}
	}
	return err
}

var kindNumbers = map[string]uint32{KindUser: object.KindUser, KindGroup: object.KindGroup, KindPolicy: object.KindPolicy}

func errChangedLocally() error {
	return fail(DeleteConflict, "The source has deleted it, but it was changed or is in use here: it is left unchanged.")
}

func (i *importer) removeKey(d *Draft, id string) (Taken, error) {
	keys, err := d.Keys(id)
	if err != nil || len(keys) == 0 {
		return Taken{}, err
	}
	if !i.ownsKey(keys[0]) {
		return Taken{}, errChangedLocally()
	}
	owners, err := d.ByID(keys[0].Owner)
	for _, owner := range owners {
		owned := i.owns(owner)
		owner.AccessKeys = without(owner.AccessKeys, id)
		if owned {
			owner.Imported = i.stampOf(owner)
		}
		d.Put(owner)
	}
	d.DeleteKey(id)
	return Taken{Removed: true}, err
}

func (i *importer) removeRow(d *Draft, kind uint32, name string) (Taken, error) {
	row, err := d.Named(kind, name)
	if err != nil || row == nil {
		return Taken{}, err
	}
	// A directory user still exists. Only its own policies are gone, and its groups may have others.
	if kind == object.KindUser && row.Ldap != nil && i.owns(row) {
		hadPolicies := hasOwnPolicies(row)
		row.Attached = slices.DeleteFunc(row.Attached, func(id string) bool { return id != iam.SelfService })
		row.Inline, row.Imported = nil, ""
		d.Put(row)
		return Taken{Updated: hadPolicies}, nil
	}
	if err := d.readMembers(1, row); err != nil {
		return Taken{}, err
	}
	keys, err := d.Keys(row.AccessKeys...)
	if err != nil {
		return Taken{}, err
	}
	if !i.owns(row) || len(row.Members) > 0 || slices.ContainsFunc(keys, func(key *metapb.AccessKeyRow) bool { return !i.ownsKey(key) }) {
		return Taken{}, errChangedLocally()
	}
	return Taken{Removed: true}, d.remove(row, true)
}
