package miniofolder_test

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"
	"github.com/tinylib/msgp/msgp"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

var fuzzVersions = []version{
	{UUID: foldertest.UUID(1), Data: text(20)},
	{UUID: foldertest.UUID(2), Data: text(2000), Compressed: true},
	{Parts: []foldertest.Part{{Number: 1, Data: text(50)}, {Number: 3, Data: text(60)}}, Encrypted: true},
	{UUID: foldertest.UUID(3), DeleteMarker: true},
}

// checkReads requires that each version of the key "k" gives as many bytes as it claims, or a loss.
func checkReads(t *testing.T, f *foldertest.Folder) {
	k := lookup(t, open(t, f), "k")
	if k == nil {
		return
	}
	_, err := k.IsIncomplete()
	require.NoError(t, err)
	for _, v := range k.Versions {
		for _, offset := range []int64{0, v.Size / 2} {
			length := min(v.Size-offset, 1<<20)
			if got, err := read(v, offset, length); err != nil {
				require.ErrorAs(t, err, new(*miniofolder.Loss))
			} else {
				require.Len(t, got, int(length))
			}
		}
	}
}

func FuzzXLMeta(f *testing.F) {
	var folder *foldertest.Folder
	for _, format := range []foldertest.Format{foldertest.XL0, foldertest.XL1, foldertest.XL2, foldertest.XL3} {
		folder = newFolder(layout{Format: format, Data: 1, Parity: 1, BlockSize: 256})
		folder.Put("b", "k", fuzzVersions...)
		f.Add(folder.Drives[0]["b/k/xl.meta"].Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		// With a correct checksum, the mutations reach the records.
		if meta, rest, err := msgp.ReadBytesZC(data[min(8, len(data)):]); err == nil && data[6] >= 2 && len(rest) >= 5 {
			data = slices.Clone(data)
			binary.BigEndian.PutUint32(data[len(data)-len(rest)+1:], uint32(xxhash.Sum64(meta)))
		}
		folder.Drives[0]["b/k/xl.meta"].Data = data
		checkReads(t, folder)
	})
}

// FuzzInternalMetadata covers checksums and sealed keys.
func FuzzInternalMetadata(f *testing.F) {
	f.Add([]byte("\xc8\x01sum.\x02one.two."))
	f.Add([]byte(`{"aead":"ChaCha20Poly1305","iv":"AAAAAAAAAAAAAAAAAAAAAA==","nonce":"AAAAAAAAAAAAAAAA","bytes":""}`))
	f.Add([]byte{0x20})
	f.Fuzz(func(t *testing.T, data []byte) {
		const sse = "server-side-encryption-"
		encoded, parts := base64.StdEncoding.EncodeToString(data), fuzzVersions[2].Parts
		versions := []version{{Parts: parts, System: map[string]string{"crc": string(data)}}}
		for i, system := range []map[string]string{
			{"crc": string(data)}, {sse + "s3-kms-sealed-key": encoded}, {sse + "s3-sealed-key": encoded},
			{sse + "s3-sealed-key": "", sse + "kms-sealed-key": encoded, sse + "context": encoded},
		} {
			versions = append(versions, version{UUID: foldertest.UUID(i), Parts: parts, Encrypted: true, System: system})
		}
		folder := newFolder(layout{})
		folder.Put("b", "k", versions...)
		checkReads(t, folder)
	})
}

// FuzzFSMode covers fs.json, and also the compressed and encrypted streams, since no checksum
// protects them here.
func FuzzFSMode(f *testing.F) {
	const metaPath = ".minio.sys/buckets/b/k/fs.json"
	folder := newFolder(layout{Format: foldertest.FS})
	drive := folder.Drives[0]
	for _, v := range fuzzVersions {
		folder.Put("b", "k", v)
		f.Add(drive[metaPath].Data, drive["b/k"].Data)
	}
	f.Fuzz(func(t *testing.T, meta, data []byte) {
		drive[metaPath].Data, drive["b/k"].Data = meta, data
		checkReads(t, folder)
	})
}

func FuzzFormat(f *testing.F) {
	for _, l := range layouts {
		f.Add(foldertest.New(l).Drives[0][".minio.sys/format.json"].Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		drive := fstest.MapFS{".minio.sys/format.json": {Data: data}, "b/k/xl.meta": {}}
		if d, err := miniofolder.OpenFS([]miniofolder.Drive{{FS: drive}}, miniofolder.Secrets{}); err == nil {
			require.Len(t, list(t, d, options{}), 1)
		}
	})
}

// FuzzSystemFiles covers pools, bucket settings, the server's configuration and identities.
func FuzzSystemFiles(f *testing.F) {
	names := []string{"pool.bin", "buckets/b/.metadata.bin", "config/config.json", "config/iam/service-accounts/a/identity.json"}
	for _, name := range identityFiles {
		names = append(names, "config/iam/"+name)
	}
	seeds := newFolder(layout{Format: foldertest.FS})
	seeds.User("a", "secret", "a")
	seeds.Policy("a", denyAll)
	seeds.ServiceAccount("a", "secret", "a", denyAll)
	seeds.System("pool.bin", []byte("\x01\x00\x01\x00\x81\xa3pls\x91\x80"))
	seeds.System("config/config.json", []byte(`{"site":{"_":[{"key":"region","value":"eu"}]}}`))
	seeds.System("config/iam/groups/a/members.json", []byte(`{"status":"enabled","members":["a"]}`))
	seeds.System("config/iam/policydb/groups/a.json", []byte("\x01\x11\x00\x00\x00"+`{"kmskey":"AAAA"}`+"\xff"))
	for i, name := range names {
		f.Add(uint8(i), seeds.Drives[0][".minio.sys/"+name].Data)
	}
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		folder, name := newFolder(layout{Data: 1, Parity: 1}), names[int(which)%len(names)]
		folder.System(name, data)
		d, err := folder.Open()
		if err != nil {
			require.ErrorContains(t, err, "pool")
			return
		}
		_, settingsErr := d.Settings("b")
		_, configErr := d.CustomizedSections()
		x, identitiesErr := d.Identities()
		if err := errors.Join(settingsErr, configErr, identitiesErr); err != nil {
			require.ErrorContains(t, err, name)
			return
		}
		for _, key := range x.All.Keys {
			require.True(t, key.SessionPolicy != nil || key.Claims["sa-policy"] == "inherited-policy")
		}
	})
}

func FuzzKeysFromClients(f *testing.F) {
	folder, deleted := newFolder(layout{}), map[string]bool{"a": false, "a/": false, "a-b": false, "a/b": true, "a/b/c": false}
	for key, marker := range deleted {
		folder.Put("b", key, version{DeleteMarker: marker})
		f.Add(key, "/", "a/../a")
	}
	d := open(f, folder)
	f.Fuzz(func(t *testing.T, prefix, delimiter, key string) {
		o := options{Prefix: prefix, Delimiter: delimiter, After: key}
		require.Equal(t, naiveList(deleted, o), list(t, d, o))
		_, exists := deleted[key]
		require.Equal(t, exists, lookup(t, d, key) != nil)
	})
}
