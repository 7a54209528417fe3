package miniofolder

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/tinylib/msgp/msgp"
)

const (
	systemBytesMax = 16 << 20 // far more than all settings of a bucket take
	poolsMax       = 4096     // far more than one machine can mount
)

func systemError(name string, err error) error {
	return fmt.Errorf("cannot read %s/%s: %w", systemBucket, name, err)
}

// systemFile returns the content of an object of the system bucket, or nil if there is none.
func (d *Deployment) systemFile(name string) ([]byte, error) {
	k, err := d.lookup(systemBucket, name)
	if err != nil || !k.Exists() {
		return nil, err
	}
	text, err := k.content()
	if err != nil {
		return nil, systemError(name, err)
	}
	return text, nil
}

func (k *Key) content() ([]byte, error) {
	if k.Loss != nil {
		return nil, k.Loss
	}
	v := k.Versions[0]
	if v.Size > systemBytesMax {
		return nil, lost(LostUnsupported, "it is larger than %d bytes", systemBytesMax)
	}
	r, err := v.Open(0, v.Size)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// readConfig decrypts and decodes a JSON object of the system bucket.
func (d *Deployment) readConfig(k *Key, into any) error {
	text, err := k.content()
	if err != nil {
		return err
	}
	text, err = d.secrets.openConfig(k.Name, text)
	if err != nil {
		return err
	}
	if json.Unmarshal(text, into) != nil { // The error could quote a secret.
		return errMalformed
	}
	return nil
}

// binaryDecoder returns a decoder for the map in a system object whose name ends in ".bin".
func binaryDecoder(text []byte) *decoder {
	rest, ok := bytes.CutPrefix(text, []byte{1, 0, 1, 0})
	d := &decoder{rest: rest}
	d.require(ok)
	return d
}

// parsePools returns the number of pools in pool.bin.
func parsePools(text []byte) (pools int, err error) {
	d := binaryDecoder(text)
	for name := range d.fields() {
		if string(name) == "pls" {
			pools = len(array(d, poolsMax, func() bool { d.skip(); return true }))
		} else {
			d.skip()
		}
	}
	return pools, d.err
}

// Settings holds the documents of a bucket as MinIO has stored them. Policy and Quota are JSON, and
// the others are S3's XML. A document that is not set is nil.
type Settings struct {
	Created time.Time

	Policy, Quota, Versioning, ObjectLock, Lifecycle, Encryption, Tagging, Notification, Replication []byte
}

func settingsPath(bucket string) string { return "buckets/" + bucket + "/.metadata.bin" }

// Settings returns the settings of a bucket. If they are damaged, the error wraps a *Loss.
func (d *Deployment) Settings(bucket string) (*Settings, error) {
	if !isBucketName(bucket) {
		return nil, errNoDirectory(bucket)
	}
	text, err := d.systemFile(settingsPath(bucket))
	if err != nil {
		return nil, err
	}
	s := new(Settings)
	if text == nil {
		if err := d.readSeparateSettings(bucket, s); err != nil {
			return nil, err
		}
	} else if err := s.parse(text); err != nil {
		return nil, systemError(settingsPath(bucket), lost(LostDamaged, "%v", err))
	}
	if s.Created.Unix() <= 0 {
		s.Created, _ = d.modified(bucket)
	}
	return s, nil
}

// readSeparateSettings reads the settings of releases before 2020, which kept each in a file of its
// own. A bucket that was made with mkdir has none.
func (d *Deployment) readSeparateSettings(bucket string, s *Settings) (err error) {
	var lockEnabled []byte
	files := map[string]*[]byte{
		"policy.json": &s.Policy, "quota.json": &s.Quota, "lifecycle.xml": &s.Lifecycle, "tagging.xml": &s.Tagging,
		"bucket-encryption.xml": &s.Encryption, "notification.xml": &s.Notification, "replication.xml": &s.Replication,
		"object-lock.xml": &s.ObjectLock, "object-lock-enabled.json": &lockEnabled,
	}
	for name, into := range files {
		if *into, err = d.systemFile("buckets/" + bucket + "/" + name); err != nil {
			return err
		}
	}
	if s.ObjectLock == nil && bytes.Contains(lockEnabled, []byte("true")) {
		s.ObjectLock = []byte("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	}
	return nil
}

func (s *Settings) parse(text []byte) error {
	documents := map[string]*[]byte{
		"PolicyConfigJSON": &s.Policy, "QuotaConfigJSON": &s.Quota, "VersioningConfigXML": &s.Versioning,
		"ObjectLockConfigXML": &s.ObjectLock, "LifecycleConfigXML": &s.Lifecycle, "EncryptionConfigXML": &s.Encryption,
		"TaggingConfigXML": &s.Tagging, "NotificationConfigXML": &s.Notification, "ReplicationConfigXML": &s.Replication,
	}
	d := binaryDecoder(text)
	for name := range d.fields() {
		if into := documents[string(name)]; into != nil {
			*into = append([]byte(nil), d.bytes()...)
		} else if string(name) == "Created" {
			s.Created = decode(d, msgp.ReadTimeBytes).UTC()
		} else {
			d.skip()
		}
	}
	return d.err
}

// LastActivity is like LastWrite, but also notices deletes, which only move files to MinIO's trash.
// It returns the zero time if the drives show no activity.
func (d *Deployment) LastActivity() time.Time {
	written, _ := d.LastWrite()
	if deleted, _ := d.modified(systemBucket + "/tmp/.trash"); deleted.After(written) {
		return deleted
	}
	return written
}

// IncompleteUploads counts the multipart uploads that were neither completed nor aborted. Each is a
// directory below the hash of its key.
func (d *Deployment) IncompleteUploads() (int, error) {
	n, err := d.resolve(d.root(), systemBucket+"/multipart")
	if err != nil {
		return 0, err
	}
	keys, err := d.scan(n, everyEntry)
	if err != nil {
		return 0, err
	}
	count := 0
	for name := range keys.entries {
		uploads, err := d.scan(keys.child(name), everyEntry)
		if err != nil {
			return 0, err
		}
		for _, ks := range uploads.entries {
			if ks.has(isDirectory) {
				count++
			}
		}
	}
	return count, nil
}
