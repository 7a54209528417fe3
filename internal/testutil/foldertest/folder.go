// Package foldertest constructs MinIO's data folders for tests, without MinIO. It can also write
// the formats of releases that are no longer available. The same calls always give the same bytes.
//
// [New] returns a [Folder] in memory. Fill it with [Folder.Bucket] and [Folder.Put], and then call
// [Folder.Open] or [Folder.Write].
package foldertest

import (
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/fstest"
	"time"

	"minikv/internal/minio/miniofolder"
)

// Format is a generation of MinIO's format.
type Format int

// The XL formats are named after the minor version of xl.meta.
const (
	XL3 Format = iota
	XL2
	XL1
	XL0
	FS // one drive with plain files, and without versions
)

func (f Format) String() string { return [...]string{"xl3", "xl2", "xl1", "xl0", "fs"}[f] }

// Layout describes a deployment. The zero value is one drive in the current format.
type Layout struct {
	Format       Format
	Data, Parity int    // the shards of each set; Data is 1 by default
	Sets, Pools  int    // Sets is per pool, and both are 1 by default.
	BlockSize    int    // 1 MiB by default. Objects of up to an eighth of a block are inline.
	ID           string // of the deployment
}

// Epoch is the time at which the folder and its buckets were created.
var Epoch = time.Date(2020, time.July, 1, 0, 0, 0, 0, time.UTC)

// Folder is a constructed deployment. Tests may change the files of Drives to damage it.
type Folder struct {
	Drives []fstest.MapFS

	layout Layout
	writes int
}

// Version is a version of an object, or a delete marker.
type Version struct {
	UUID         []byte // nil for the null version; see [UUID]
	DeleteMarker bool
	Modified     time.Time // by default, a second after the previous version of the folder
	Data         []byte
	Parts        []Part            // instead of Data, for a multipart object
	Metadata     map[string]string // such as content-type, X-Amz-Meta-*, X-Amz-Tagging or etag
	System       map[string]string // without the prefix x-minio-internal-
	Compressed   bool
	Encrypted    bool // with SSE-S3 under KMSKey
}

// Part is a part of a multipart object.
type Part struct {
	Number int
	Data   []byte
}

// UUID returns a version id that depends only on n.
func UUID(n int) []byte {
	id := md5.Sum(fmt.Append(nil, n))
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id[:]
}

// VersionID returns the text of a version id, which may be nil.
func VersionID(id []byte) string { return (&miniofolder.Version{UUID: id}).ID() }

type object = map[string]any

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// New returns a deployment without buckets.
func New(l Layout) *Folder {
	l.Data = cmp.Or(l.Data, 1)
	l.Sets = cmp.Or(l.Sets, 1)
	l.Pools = cmp.Or(l.Pools, 1)
	l.BlockSize = cmp.Or(l.BlockSize, 1<<20)
	l.ID = cmp.Or(l.ID, VersionID(UUID(-1)))
	f := &Folder{layout: l}
	var pools []any
	for pool := range l.Pools {
		ids := make([]string, l.Sets*(l.Data+l.Parity))
		for i := range ids {
			ids[i] = VersionID(UUID(len(f.Drives) + i))
		}
		for _, id := range ids {
			format := object{"version": "1", "id": l.ID, "format": "fs"}
			if l.Format != FS {
				sets := slices.Collect(slices.Chunk(ids, l.Data+l.Parity))
				format["format"] = "xl"
				format["xl"] = object{"version": "3", "this": id, "sets": sets}
			}
			f.Drives = append(f.Drives, fstest.MapFS{
				".minio.sys/format.json": file(must(json.Marshal(format)), Epoch), ".minio.sys/tmp": directory(Epoch),
			})
		}
		pools = append(pools, object{"id": pool})
	}
	if l.Format == XL3 {
		list := Version{Data: pack([]byte{1, 0, 1, 0}, object{"v": 1, "pls": pools})}
		for pool := range l.Pools {
			f.PutInSet(pool*l.Sets, ".minio.sys", "pool.bin", list)
		}
	}
	return f
}

func file(data []byte, t time.Time) *fstest.MapFile {
	return &fstest.MapFile{Data: data, Mode: 0o644, ModTime: t}
}

func directory(t time.Time) *fstest.MapFile {
	return &fstest.MapFile{Mode: fs.ModeDir | 0o755, ModTime: t}
}

// Versioning returns the settings of a bucket whose versioning is "Enabled" or "Suspended".
func Versioning(status string) miniofolder.Settings {
	return miniofolder.Settings{Versioning: []byte("<VersioningConfiguration><Status>" + status + "</Status></VersioningConfiguration>")}
}

// Bucket creates a bucket, or replaces its settings.
func (f *Folder) Bucket(name string, s miniofolder.Settings) {
	for _, drive := range f.Drives {
		drive[name] = directory(Epoch)
	}
	f.System("buckets/"+name+"/.metadata.bin", pack([]byte{1, 0, 1, 0}, object{
		"Name": name, "Created": cmp.Or(s.Created, Epoch), "PolicyConfigJSON": s.Policy, "QuotaConfigJSON": s.Quota,
		"VersioningConfigXML": s.Versioning, "ObjectLockConfigXML": s.ObjectLock, "LifecycleConfigXML": s.Lifecycle,
		"EncryptionConfigXML": s.Encryption, "TaggingConfigXML": s.Tagging, "NotificationConfigXML": s.Notification,
		"ReplicationConfigXML": s.Replication,
	}))
}

// System writes an object of the bucket .minio.sys.
func (f *Folder) System(name string, data []byte) {
	if f.layout.Format == FS {
		f.Drives[0][".minio.sys/"+name] = file(data, Epoch)
	} else {
		f.Put(".minio.sys", name, Version{Data: data})
	}
}

func (f *Folder) identity(path string, content object) {
	f.System("config/iam/"+path, must(json.Marshal(content)))
}

// User adds an enabled user with the named policies.
func (f *Folder) User(name, secret string, policies ...string) {
	f.identity("users/"+name+"/identity.json", object{"credentials": object{"accessKey": name, "secretKey": secret, "status": "on"}})
	if len(policies) > 0 {
		f.identity("policydb/users/"+name+".json", object{"version": 1, "policy": strings.Join(policies, ",")})
	}
}

// Policy adds a policy.
func (f *Folder) Policy(name, document string) {
	f.identity("policies/"+name+"/policy.json", object{"Version": 1, "Policy": json.RawMessage(document)})
}

// ServiceAccount adds an access key of a user. A policy document that is not empty restricts it.
func (f *Folder) ServiceAccount(key, secret, user, policy string) {
	claims := object{"accessKey": key, "parent": user, "sa-policy": "inherited-policy"}
	if policy != "" {
		claims["sa-policy"], claims["sessionPolicy"] = "embedded-policy", []byte(policy)
	}
	f.identity("service-accounts/"+key+"/identity.json", object{"credentials": object{
		"accessKey": key, "secretKey": secret, "status": "on", "parentUser": user,
		"sessionToken": "e30." + base64.RawURLEncoding.EncodeToString(must(json.Marshal(claims))) + ".unsigned",
	}})
}

// Put replaces all versions of a key with the given ones, oldest first. FS mode keeps the last.
func (f *Folder) Put(bucket, key string, versions ...Version) {
	f.PutInSet(int(crc32.ChecksumIEEE([]byte(key))>>1)%(f.layout.Sets*f.layout.Pools), bucket, key, versions...)
}

// PutInSet is like Put, but writes to the given set. The sets of all pools are numbered from 0.
func (f *Folder) PutInSet(set int, bucket, key string, versions ...Version) {
	var all []stored
	for _, v := range versions {
		f.writes++
		v.Modified = cmp.Or(v.Modified, Epoch.Add(time.Duration(f.writes)*time.Second))
		all = append(all, store(bucket, key, v, UUID(-1-f.writes)))
	}
	if f.layout.Format == FS {
		writePlain(f.Drives[0], bucket+"/"+key, all[len(all)-1])
		return
	}
	if base, ok := strings.CutSuffix(key, "/"); ok {
		key = base + "__XLDIR__"
	}
	size := f.layout.Data + f.layout.Parity
	f.layout.writeErasure(f.Drives[set*size:][:size], bucket+"/"+key, all)
}

// Open opens the folder in memory, with KMSKey.
func (f *Folder) Open() (*miniofolder.Deployment, error) {
	var drives []miniofolder.Drive
	for i, drive := range f.Drives {
		drives = append(drives, miniofolder.Drive{Name: fmt.Sprint("disk", i+1), FS: &WritableDrive{Files: drive}})
	}
	return miniofolder.OpenFS(drives, miniofolder.Secrets{KMSKey: KMSKey})
}

// Write writes the drives to dir/disk1, dir/disk2 and so on, and returns these paths.
func (f *Folder) Write(dir string) (paths []string, err error) {
	for i, drive := range f.Drives {
		paths = append(paths, filepath.Join(dir, fmt.Sprint("disk", i+1)))
		for name, file := range drive {
			path := filepath.Join(paths[i], name)
			if err := writeEntry(path, file); err != nil {
				return nil, err
			}
			if err := os.Chtimes(path, file.ModTime, file.ModTime); err != nil {
				return nil, err
			}
		}
	}
	return paths, nil
}

// writeEntry creates a file or a directory, and its parents.
func writeEntry(path string, file *fstest.MapFile) error {
	if file.Mode.IsDir() {
		return os.MkdirAll(path, 0o755)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, file.Data, 0o644)
}
