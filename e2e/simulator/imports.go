package simulator

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"minikv/internal/minio/keystream"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/internal/testutil/importtest"
	"minikv/proto/metapb"
)

// keyImport is a key that the client imports as minikv import does from MinIO's data folder. All
// its versions must appear at once, with their IDs, as one change.
type keyImport struct {
	effect
	versions []object.ImportedVersion // oldest first
	doubt    *inDoubtWrite            // set if the import has not succeeded
}

// importedChainShape chooses the number of a key's versions, and the index of the null version,
// which may be beyond the last.
func (b *bucket) importedChainShape() (count, null int) {
	if !hasVersions(b) {
		return 1, 0
	}
	return 1 + b.rng.IntN(4), b.rng.IntN(8)
}

// newImport chooses the versions of a key that has none.
func (b *bucket) newImport() *keyImport {
	keys := filter(b.writableKeys(), func(key string) bool { return len(b.keys[key]) == 0 })
	k := &keyImport{effect: effect{key: pick(b.rng, append(keys, fmt.Sprint(pick(b.rng, prefixes), "imported", b.rng.Uint32())))}}
	count, null := b.importedChainShape()
	for i := range count {
		number := 1 + b.rng.IntN(1<<24)
		if i == null {
			number = 0
		}
		v, source, made := version{}, importtest.Marker(number), change{kind: "delete-marker"}
		if i == 0 || b.rng.IntN(4) > 0 {
			v, source, made = b.newImportedObject(number)
		}
		v.id = importtest.ID(number)
		k.versions, k.after, k.changes = append(k.versions, source), append(chain{v}, k.after...), []change{made}
	}
	return k
}

func (b *bucket) newImportedObject(number int) (version, object.ImportedVersion, change) {
	c := b.newContent()
	v, data := version{serial: b.newSerial(c), hold: b.lockable && b.rng.IntN(8) == 0}, string(c.bytes())
	source, made := importtest.Object(number, data), change{"put", c.size}
	if b.plan.has(multipart) && b.rng.IntN(3) == 0 {
		source, made.kind = importtest.Object(number, data[:c.size/2], data[c.size/2:]), "complete"
	}
	source.Row.Attributes = &metapb.Attributes{UserMetadata: []*metapb.Pair{{Name: "serial", Value: strconv.Itoa(v.serial)}}}
	if v.hold {
		source.Row.Lock = &metapb.Lock{Hold: object.HoldOn}
	}
	if b.plan.has(encryption) && b.rng.IntN(3) == 0 {
		source.Row.Seal, source.KMSKey = &metapb.Seal{Kind: object.SealedByMaster}, kmsKey
	}
	return v, source, made
}

// importRequest returns the admin call for a key. Its body ends at an unreadable version.
func (b *bucket) importRequest(method, key string, versions []object.ImportedVersion) request {
	var body bytes.Buffer
	secret := keystream.Secret{SecretKey: root.secretKey, Salt: rand.Text()}
	if err := keystream.Write(&body, secret, versions, true); !errors.Is(err, importtest.ErrUnreadable) {
		b.must(err, "encoding an import")
	}
	query := url.Values{"bucket": {b.name}, "key": {key}, "salt": {secret.Salt}}
	return request{method: method, target: minioadmin.Prefix[1:] + keystream.Call + "?" + query.Encode(), body: body.Bytes()}
}

// importKey imports a key, often after an interrupted attempt. Some of those are left to the audit.
func (b *bucket) importKey() {
	k := b.newImport()
	b.imported[k.key] = k
	i := b.rng.IntN(len(k.versions))
	interrupted := k.versions[i].Row.Size > 0 && b.rng.IntN(3) > 0
	if !interrupted || b.interruptImport(k, i) && b.rng.IntN(4) > 0 {
		b.write(b.importRequest(http.MethodPut, k.key, k.versions), k.effect)
	}
	if len(b.keys[k.key]) == 0 {
		b.recordInDoubt([]effect{k.effect})
		b.noteStage()
		k.doubt = b.inDoubt[k.key]
	}
}

// interruptImport sends only the versions before the one at index i, and checks that no read shows
// them. It reports whether the request has certainly ended.
func (b *bucket) interruptImport(k *keyImport, i int) bool {
	versions := slices.Clone(k.versions)
	versions[i] = importtest.Unreadable(versions[i])
	r := b.primary.send(b.importRequest(http.MethodPut, k.key, versions))
	b.logf(b.name, "importing only %d versions of %s %v: %s", i, k.key, k.after, r)
	if !r.failed() && r.status != http.StatusBadRequest {
		b.failf("an incomplete import of %s gets %s", k.key, r)
	}
	time.Sleep(time.Duration(b.rng.IntN(2000)) * time.Millisecond) // faults are to hit the unfinished key
	if read := b.primary.send(request{method: http.MethodGet, target: b.name + "/" + k.key}); read.ok() || i > 0 && !r.failed() && !read.failed() {
		b.failf("GET of the unfinished key %s gets %s with #%d", k.key, read, read.serial())
	}
	return !r.failed()
}

// settleImports resumes most of the imports that are in doubt. It discards all other unfinished
// keys, including those that a restore or a rollback has brought back.
func (b *bucket) settleImports() {
	for _, key := range keysOf(b.imported) {
		if k := b.imported[key]; k.doubt != nil && k.doubt == b.inDoubt[key] && b.rng.IntN(4) > 0 {
			b.count("outcome: an import is resumed after a storm")
			b.primary.mustSend(b.importRequest(http.MethodPut, key, k.versions))
			b.apply(k.doubt.effects)
			b.noteStage()
		}
		for _, st := range filter(b.sites(), func(st *site) bool { return st == b.primary || b.paired }) {
			st.mustSend(b.importRequest(http.MethodDelete, key, nil))
		}
	}
}
