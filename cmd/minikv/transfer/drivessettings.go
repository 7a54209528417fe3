package transfer

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"minikv/internal/errs"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/minio/miniofolder"
)

func (d *drives) setting(_ context.Context, bucket string, prop *property) (string, error) {
	return d.settings[bucket][prop.name], nil
}

func (r *run) prepareDrivesBucket(ctx context.Context, d *drives, p *pair) error {
	if err := r.loadSettings(ctx, d, p); err != nil {
		return err
	}
	to, want := r.to.(*S3), d.settings[p.from]
	by := parseXML(want[propertyDefaultEncryption]).child("Rule").child("ApplyServerSideEncryptionByDefault")
	if key := bareKey(by.child("KMSMasterKeyID").Text); key != "" && !r.readOnly() {
		// After a refusal, adaptEncryption reports that the key is missing.
		err := to.admin(ctx, minioadmin.Call{Method: http.MethodPut, Path: kmsKeyPath, Query: url.Values{"id": {key}}}, nil)
		if err != nil && !isRefusal(err) {
			return err
		}
	}
	if err := r.prepare(ctx, p); err != nil || p.absent {
		return err
	}
	for _, name := range []string{propertyVersioning, propertyLock, propertyLifecycle} {
		switch have, err := to.setting(ctx, p.to, propertyNamed(name)); {
		case err != nil:
			return err
		case name == propertyLifecycle:
			if have != "" && p.record.settings[name].Want == "" {
				r.note("%s: the target has lifecycle rules of its own, which count from MinIO's modification times, and may expire copies at once", p.to)
			}
		case have == "" && want[name] != "" && !r.readOnly():
			return fmt.Errorf("MinIO's bucket has %s, and this one is already in use without it: turn it on, or import into a new bucket "+
				"with --bucket %s=NEWNAME. No object was copied", name, p.from)
		}
	}
	return r.ignorePublicACLs(ctx, p)
}

// ignorePublicACLs keeps ACLs from publishing the objects of a new bucket. MinIO has no ACLs, so
// its users' policies do not restrict them, and its clients may send them without meaning to. The
// record treats the block as a default of the target, so later runs leave it to the operator.
func (r *run) ignorePublicACLs(ctx context.Context, p *pair) error {
	to, prop := r.to.(*S3), propertyNamed(propertyAccessBlock)
	if _, recorded := p.record.settings[prop.name]; recorded || r.readOnly() || p.record.source != p.source {
		return nil
	}
	if own, err := to.setting(ctx, p.to, prop); own != "" || err != nil {
		return err
	}
	block := document(prop.setting.root, leaf("IgnorePublicAcls", "true"))
	if err := to.configure(ctx, p.to, prop, block); err != nil {
		return fmt.Errorf("%s: %w", prop.title, err)
	}
	p.record.settings[prop.name], p.record.dirty = appliedSetting{Here: digest(canonicalXML(block))}, true
	return nil
}

// readSettings returns the documents that MinIO has stored for a bucket, by property name.
func (d *drives) readSettings(bucket string) (map[string]string, error) {
	stored, err := d.folder.Settings(bucket)
	if err != nil {
		return nil, err
	}
	return documentsOf(stored)
}

// loadSettings reads the settings of a bucket, and reports those that are lost at the source.
func (r *run) loadSettings(ctx context.Context, d *drives, p *pair) error {
	all, err := d.readSettings(p.from)
	if err != nil {
		p.sourceLosses.add(propertyBucketSettings, "", fmt.Sprintf("cannot read the bucket's settings (%s), so it gets a policy that "+
			"refuses writes and deletes. Configure the bucket, and then delete that policy", errs.Plain(err)))
		p.settingsUnread = true
		if all, err = d.cautiousSettings(ctx, p.from); err != nil {
			return err
		}
	}
	if text := all[propertyVersioning]; text != "" {
		rest := without("ExcludedPrefixes", "ExcludeFolders")(parseXML(text)).document()
		if canonicalXML(rest) != canonicalXML(text) {
			p.sourceLosses.add(propertyExclusions, "", "minikv keeps versions of all keys, also of those that MinIO excluded: "+without("Status")(parseXML(text)).inner())
		}
		all[propertyVersioning] = rest
	}
	if all[propertyLock] != "" {
		all[propertyVersioning] = versioningDocument("Enabled")
	}
	d.settings[p.from] = all
	return nil
}

// documentsOf returns the stored settings by property, as S3.setting returns those of a server.
func documentsOf(s *miniofolder.Settings) (map[string]string, error) {
	all := map[string]string{}
	byQuery := map[string][]byte{
		"versioning": s.Versioning, "object-lock": s.ObjectLock, "lifecycle": s.Lifecycle, "encryption": s.Encryption,
		"tagging": s.Tagging, "notification": s.Notification, "replication": s.Replication,
	}
	for _, prop := range properties {
		of := prop.setting
		if of == nil || len(byQuery[of.query]) == 0 {
			continue
		}
		doc := new(element)
		if err := xml.Unmarshal(byQuery[of.query], doc); err != nil {
			return nil, fmt.Errorf("%s: %w", prop.title, err)
		}
		doc.XMLName.Local = of.root
		if text := of.textOf(doc); of.canonicalize(text) != "" {
			all[prop.name] = text
		}
	}
	if canonicalPolicy(string(s.Policy)) != "" {
		all[propertyPolicy] = string(s.Policy)
	}
	if len(s.Quota) > 0 {
		var q quota
		if err := json.Unmarshal(s.Quota, &q); err != nil {
			return nil, fmt.Errorf("the quota: %w", err)
		}
		all[propertyQuota] = q.document()
	}
	return all, nil
}

// readOnlyPolicy is a format for the bucket's name.
const readOnlyPolicy = `{"Version":"2012-10-17","Statement":[{"Sid":"SettingsOfMinIOWereUnreadable","Effect":"Deny","Principal":"*",` +
	`"Action":["s3:PutObject","s3:DeleteObject","s3:DeleteObjectVersion"],"Resource":"` + bucketARN + `%s/*"}]}`

// cautiousSettings returns the settings for a bucket whose own are unreadable. It has versioning
// and object lock if its objects do. It refuses writes, which might have needed a default
// retention, encryption or a quota. Reads need no restriction, because MinIO applies a bucket
// policy only to anonymous requests.
func (d *drives) cautiousSettings(ctx context.Context, bucket string) (map[string]string, error) {
	all := map[string]string{propertyPolicy: fmt.Sprintf(readOnlyPolicy, bucket)}
	for k, err := range d.folder.List(bucket, miniofolder.ListOptions{Versions: true}) {
		if err = errors.Join(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, v := range k.Versions {
			if v.UUID != nil || v.DeleteMarker {
				all[propertyVersioning] = versioningDocument("Enabled")
			}
			if v.Header.Get("X-Amz-Object-Lock-Mode")+v.Header.Get("X-Amz-Object-Lock-Legal-Hold") != "" {
				all[propertyLock] = document("ObjectLockConfiguration", leaf("ObjectLockEnabled", "Enabled"))
				return all, nil
			}
		}
	}
	return all, nil
}
