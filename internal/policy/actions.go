package policy

import (
	"slices"
	"strings"
)

// These lists hold the S3 actions, grouped by the type of resource that they apply to.
//
// Source: https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html
var (
	objectActionNames = strings.Fields(`AbortMultipartUpload BypassGovernanceRetention DeleteObject
		DeleteObjectAnnotation DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionAnnotation
		DeleteObjectVersionTagging GetIncompleteUpload
		GetObject GetObjectAcl GetObjectAnnotation GetObjectAttributes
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
		GetBucketAbac GetBucketAcl GetBucketCORS GetBucketDefaultStorageClass
		GetBucketLocation GetBucketLogging
		GetBucketMetadataTableConfiguration GetBucketNotification GetBucketObjectLockConfiguration
		GetBucketOwnershipControls GetBucketPolicy GetBucketPolicyStatus GetBucketPublicAccessBlock
		GetBucketRequestPayment GetBucketTagging GetBucketVersioning GetBucketWebsite
		GetEncryptionConfiguration GetIntelligentTieringConfiguration GetInventoryConfiguration
		GetLifecycleConfiguration GetMetricsConfiguration GetReplicationConfiguration ListBucket
		ListBucketMultipartUploads ListBucketVersions ListTagsForResource PauseReplication
		PutAccelerateConfiguration PutAnalyticsConfiguration PutBucketAbac PutBucketAcl
		PutBucketCORS PutBucketDefaultStorageClass
		PutBucketLogging PutBucketNotification PutBucketObjectLockConfiguration
		PutBucketOwnershipControls PutBucketPolicy PutBucketPublicAccessBlock
		PutBucketRequestPayment PutBucketTagging PutBucketVersioning PutBucketWebsite
		PutEncryptionConfiguration PutIntelligentTieringConfiguration PutInventoryConfiguration
		PutLifecycleConfiguration PutMetricsConfiguration PutReplicationConfiguration TagResource
		UntagResource UpdateBucketMetadataAnnotationTableConfiguration
		UpdateBucketMetadataInventoryTableConfiguration
		UpdateBucketMetadataJournalTableConfiguration`)
	accountActionNames = strings.Fields(`ListAllMyBuckets`)
)

// actionSet is a bit set of S3 actions, indexed by their position in actionNames.
type actionSet [3]uint64

func (a *actionSet) add(i int)      { a[i/64] |= 1 << (i % 64) }
func (a *actionSet) has(i int) bool { return a[i/64]&(1<<(i%64)) != 0 }
func (a *actionSet) intersects(b *actionSet) bool {
	return a[0]&b[0]|a[1]&b[1]|a[2]&b[2] != 0
}

var (
	actionNames      = slices.Concat(objectActionNames, bucketActionNames, accountActionNames)
	lowerActionNames = strings.Fields(strings.ToLower(strings.Join(actionNames, " ")))
	// actionNumbers maps an action with its "s3:" prefix to its index in actionNames. It has each
	// action in AWS's spelling and in lower case.
	actionNumbers = map[string]int{}
	objectActions actionSet
	bucketActions actionSet
	allActions    actionSet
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

// actionNumber returns the index in actionNames of an S3 action, given without the "s3:" prefix. It
// panics if the action is unknown.
func actionNumber(name string) int {
	i := slices.Index(actionNames, name)
	if i < 0 {
		panic("policy: S3 has no action " + name)
	}
	return i
}

// otherActions holds a statement's action patterns for services other than S3.
type otherActions struct {
	// not is set if the patterns come from a NotAction element.
	not      bool
	patterns []pattern // in lower case
}

func parseOtherActions(values []string, not bool) (o otherActions, err error) {
	o.not = not
	for _, v := range values {
		if v = strings.ToLower(v); strings.HasPrefix(v, "s3:") {
			continue // an s3: pattern cannot match an action of another service
		}
		p, err := parsePattern(v, true, false)
		if err != nil {
			return o, err
		}
		o.patterns = append(o.patterns, p)
	}
	return o, nil
}

// minioPrefix is the prefix of the actions of MinIO's admin API. Only an Action pattern with this
// prefix can allow them, because the author of a "*" (which may be meant only for buckets) or of a
// NotAction does not intend to grant admin rights. A Deny applies to them through any matching
// pattern.
const minioPrefix = "admin:"

// UndoPrefix is the prefix of the soft delete actions. As with MinIO's admin: actions, only an
// Action pattern with this prefix can allow them, so that a key that can destroy data cannot also
// erase its history.
const UndoPrefix = "undo:"

var undoActions = prefixed(UndoPrefix, []string{"Read", "Restore", "Configure"})

// IsUndo reports whether action is a soft delete action.
func IsUndo(action string) bool { return slices.Contains(undoActions, action) }

// filterMinIOActions returns the patterns that begin with admin:, kms: or undo:. A statement with
// only such actions needs no Resource, as in MinIO.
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

// parseActions returns the set of S3 actions that the patterns match, ignoring case. A pattern that
// matches no S3 action is an error, unless lax is set to accept actions of other services.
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
		if err != nil {
			return set, malformed("Policy has invalid action: %s", s)
		}
		found := false
		coversS3 := service == "s3" || (lax && service != "" && matchesS3(service))
		if coversS3 {
			for i := range actionNames {
				if steps := stepsMax; p.match(lowerActionNames[i], &steps) {
					set.add(i)
					found = true
				}
			}
		}
		if !found && (!lax || name == "") {
			return set, malformed("Policy has invalid action: %s", s)
		}
	}
	return set, nil
}

// matchesS3 reports whether the service part of an action pattern, such as the first * in "*:*",
// matches "s3".
func matchesS3(service string) bool {
	p, err := parsePattern(service, true, false)
	steps := stepsMax
	return err == nil && p.match("s3", &steps)
}

// OnObjects reports whether action is an S3 action that applies to objects.
func OnObjects(action string) bool {
	i, ok := actionNumbers[action]
	return ok && objectActions.has(i)
}

// Known reports whether s is an S3 action that policies can name.
func Known(s string) bool { _, ok := actionNumbers[s]; return ok }
