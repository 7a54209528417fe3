package policy

import (
	"slices"
	"strings"
)

// The actions of S3, by what they are done on.
// Source: https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html
var (
	objectActionNames = strings.Fields(`AbortMultipartUpload BypassGovernanceRetention DeleteObject
		DeleteObjectAnnotation DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionAnnotation
		DeleteObjectVersionTagging GetObject GetObjectAcl GetObjectAnnotation GetObjectAttributes
		GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectTorrent GetObjectVersion
		GetObjectVersionAcl GetObjectVersionAnnotation GetObjectVersionAnnotationForReplication
		GetObjectVersionAttributes GetObjectVersionForReplication GetObjectVersionTagging
		GetObjectVersionTorrent InitiateReplication ListMultipartUploadParts ListObjectAnnotations
		ListObjectVersionAnnotations ObjectOwnerOverrideToBucketOwner PutObject PutObjectAcl
		PutObjectAnnotation PutObjectLegalHold PutObjectRetention PutObjectTagging
		PutObjectVersionAcl PutObjectVersionAnnotation PutObjectVersionTagging ReplicateDelete
		ReplicateObject ReplicateObjectAnnotation ReplicateTags RestoreObject UpdateObjectEncryption`)
	bucketActionNames = strings.Fields(`AllowVendedLogDeliveryForResource CreateBucket
		CreateBucketMetadataTableConfiguration DeleteBucket DeleteBucketMetadataTableConfiguration
		DeleteBucketPolicy DeleteBucketWebsite GetAccelerateConfiguration GetAnalyticsConfiguration
		GetBucketAbac GetBucketAcl GetBucketCORS GetBucketLocation GetBucketLogging
		GetBucketMetadataTableConfiguration GetBucketNotification GetBucketObjectLockConfiguration
		GetBucketOwnershipControls GetBucketPolicy GetBucketPolicyStatus GetBucketPublicAccessBlock
		GetBucketRequestPayment GetBucketTagging GetBucketVersioning GetBucketWebsite
		GetEncryptionConfiguration GetIntelligentTieringConfiguration GetInventoryConfiguration
		GetLifecycleConfiguration GetMetricsConfiguration GetReplicationConfiguration ListBucket
		ListBucketMultipartUploads ListBucketVersions ListTagsForResource PauseReplication
		PutAccelerateConfiguration PutAnalyticsConfiguration PutBucketAbac PutBucketAcl
		PutBucketCORS PutBucketLogging PutBucketNotification PutBucketObjectLockConfiguration
		PutBucketOwnershipControls PutBucketPolicy PutBucketPublicAccessBlock
		PutBucketRequestPayment PutBucketTagging PutBucketVersioning PutBucketWebsite
		PutEncryptionConfiguration PutIntelligentTieringConfiguration PutInventoryConfiguration
		PutLifecycleConfiguration PutMetricsConfiguration PutReplicationConfiguration TagResource
		UntagResource UpdateBucketMetadataAnnotationTableConfiguration
		UpdateBucketMetadataInventoryTableConfiguration
		UpdateBucketMetadataJournalTableConfiguration`)
	accountActionNames = strings.Fields(`ListAllMyBuckets`)
)

// actionSet is a set of the actions of S3.
type actionSet [3]uint64

func (a *actionSet) add(i int)      { a[i/64] |= 1 << (i % 64) }
func (a *actionSet) has(i int) bool { return a[i/64]&(1<<(i%64)) != 0 }
func (a *actionSet) intersects(b *actionSet) bool {
	return a[0]&b[0]|a[1]&b[1]|a[2]&b[2] != 0
}

var (
	actionNames      = slices.Concat(objectActionNames, bucketActionNames, accountActionNames)
	lowerActionNames = strings.Fields(strings.ToLower(strings.Join(actionNames, " ")))
	actionNumbers    = map[string]int{} // by name in lower case, and as AWS writes it, both with s3:
	objectActions    actionSet
	bucketActions    actionSet
	allActions       actionSet
)

func init() {
	for i, name := range actionNames {
		actionNumbers["s3:"+name], actionNumbers["s3:"+strings.ToLower(name)] = i, i
		allActions.add(i)
		switch {
		case i < len(objectActionNames):
			objectActions.add(i)
		case i < len(objectActionNames)+len(bucketActionNames):
			bucketActions.add(i)
		}
	}
}

// actionNumber returns the number of an action that this package names, without its prefix.
func actionNumber(name string) int {
	i := slices.Index(actionNames, name)
	if i < 0 {
		panic("policy: S3 has no action " + name)
	}
	return i
}

// otherActions are patterns of actions of other services than S3.
type otherActions struct {
	not      bool
	patterns []pattern // in lower case
}

func parseOtherActions(values []string, not bool) (o otherActions, err error) {
	o.not = not
	for _, v := range values {
		if v = strings.ToLower(v); strings.HasPrefix(v, "s3:") {
			continue // it names none of them
		}
		p, err := parsePattern(v, true, false)
		if err != nil {
			return o, err
		}
		o.patterns = append(o.patterns, p)
	}
	return o, nil
}

// minioPrefix is that of the actions of MinIO's admin API. Only statements that begin with it allow
// them: neither "*", which may come with the names of buckets alone, nor a NotAction is meant so.
// A Deny applies to them in every spelling.
const minioPrefix = "admin:"

// UndoPrefix is that of the actions of soft delete. As with minioPrefix, only statements that begin
// with it allow them, so that a key that can destroy data cannot also erase its history.
const UndoPrefix = "undo:"

var undoActions = prefixed(UndoPrefix, []string{"Read", "Restore", "Configure"})

// IsUndo reports whether an action is one of soft delete.
func IsUndo(action string) bool { return slices.Contains(undoActions, action) }

// filterMinIOActions are those of patterns that name something in MinIO, but no object or bucket.
func filterMinIOActions(patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(s string) bool {
		s = strings.ToLower(s)
		return !strings.HasPrefix(s, minioPrefix) && !strings.HasPrefix(s, "kms:") && !strings.HasPrefix(s, UndoPrefix)
	})
}

func (o *otherActions) match(r *Request) bool {
	action := strings.ToLower(r.Action)
	for _, p := range o.patterns {
		if p.match(action, &r.stepsLeft) {
			return !o.not
		}
	}
	return o.not
}

// parseActions finds the actions of S3 that patterns name, whatever their case. lax: others may be
// named, too.
func parseActions(patterns []string, lax bool) (actionSet, error) {
	var set actionSet
	for _, s := range patterns {
		if s == "*" {
			return allActions, nil
		}
		if i, ok := actionNumbers[s]; ok {
			set.add(i)
			continue
		}
		service, name, _ := strings.Cut(strings.ToLower(s), ":")
		p, err := parsePattern(name, true, false)
		found := false
		if err == nil && (service == "s3" || lax && service != "" && matchesS3(service)) {
			for i := range actionNames {
				if steps := stepsMax; p.match(lowerActionNames[i], &steps) {
					set.add(i)
					found = true
				}
			}
		}
		if !found && (!lax || err != nil || name == "") {
			return set, malformed("Policy has invalid action: %s", s)
		}
	}
	return set, nil
}

// matchesS3 says whether a service is S3, too: *:* names all actions.
func matchesS3(service string) bool {
	p, err := parsePattern(service, true, false)
	steps := stepsMax
	return err == nil && p.match("s3", &steps)
}

// OnObjects says whether an action is one on objects.
func OnObjects(action string) bool {
	i, ok := actionNumbers[action]
	return ok && objectActions.has(i)
}

// Known says whether s is an action of S3 that policies can name.
func Known(s string) bool { _, ok := actionNumbers[s]; return ok }
