package policy

import "strings"

// These constants list S3 actions that share condition keys.
const (
	listings    = "ListBucket ListBucketVersions"
	newObjects  = "PutObject BypassGovernanceRetention"
	encrypted   = newObjects + " ReplicateObject"
	objectACLs  = newObjects + " PutObjectAcl PutObjectVersionAcl"
	allACLs     = objectACLs + " CreateBucket PutBucketAcl"
	objectTags  = newObjects + " PutObjectTagging PutObjectVersionTagging"
	retentions  = "PutObject PutObjectRetention"
	annotations = "DeleteObjectAnnotation DeleteObjectVersionAnnotation PutObjectAnnotation PutObjectVersionAnnotation"
	// AWS authorizes bucket tagging with TagResource, and minikv also with PutBucketTagging.
	bucketTags = "CreateBucket TagResource PutBucketTagging"
)

// scopes maps each condition key that is defined for only some S3 actions to those actions. A key
// that ends with a slash stands for all tag names. Every other key is defined for all S3 actions.
//
// Source: https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html
var scopes = actionSets(map[string]string{
	"s3:prefix":    listings,
	"s3:delimiter": listings,
	"s3:max-keys":  listings,

	"s3:locationconstraint":     "CreateBucket",
	"s3:x-amz-bucket-namespace": "CreateBucket",
	"s3:x-amz-object-ownership": "CreateBucket",
	"aws:requesttag/":           bucketTags,
	"aws:tagkeys":               bucketTags + " UntagResource",

	"s3:x-amz-acl":                allACLs,
	"s3:x-amz-grant-full-control": allACLs,
	"s3:x-amz-grant-read":         allACLs,
	"s3:x-amz-grant-read-acp":     allACLs,
	"s3:x-amz-grant-write":        allACLs,
	"s3:x-amz-grant-write-acp":    allACLs,

	"s3:if-match":                          "PutObject DeleteObject",
	"s3:if-none-match":                     "PutObject",
	"s3:objectcreationoperation":           "PutObject",
	"s3:x-amz-copy-source":                 newObjects,
	"s3:x-amz-metadata-directive":          newObjects,
	"s3:x-amz-object-annotation-directive": "PutObject",
	"s3:x-amz-object-if-match":             annotations,
	"s3:x-amz-storage-class":               objectACLs,
	"s3:x-amz-website-redirect-location":   newObjects,

	"s3:x-amz-server-side-encryption":                    encrypted + " UpdateObjectEncryption",
	"s3:x-amz-server-side-encryption-aws-kms-key-id":     encrypted + " UpdateObjectEncryption",
	"s3:x-amz-server-side-encryption-customer-algorithm": encrypted,

	"s3:object-lock-legal-hold":               "PutObject PutObjectLegalHold",
	"s3:object-lock-mode":                     retentions,
	"s3:object-lock-remaining-retention-days": retentions,
	"s3:object-lock-retain-until-date":        retentions,

	"s3:requestobjecttag/":    objectTags,
	"s3:requestobjecttagkeys": objectTags,
	"s3:existingobjecttag/": annotations + ` DeleteObjectTagging DeleteObjectVersionTagging GetObject GetObjectAcl
		GetObjectAnnotation GetObjectAttributes GetObjectTagging GetObjectVersion GetObjectVersionAcl
		GetObjectVersionAnnotation GetObjectVersionAttributes GetObjectVersionTagging
		ListObjectAnnotations ListObjectVersionAnnotations PutObjectAcl PutObjectTagging
		PutObjectVersionAcl PutObjectVersionTagging UpdateObjectEncryption`,

	"s3:versionid": `DeleteObjectVersion DeleteObjectVersionAnnotation DeleteObjectVersionTagging
		GetObjectVersion GetObjectVersionAcl GetObjectVersionAnnotation GetObjectVersionAttributes
		GetObjectVersionTagging GetObjectVersionTorrent ListObjectVersionAnnotations
		PutObjectVersionAcl PutObjectVersionAnnotation PutObjectVersionTagging`,
})

func actionSets(lists map[string]string) map[string]*actionSet {
	sets := make(map[string]*actionSet, len(lists))
	for key, list := range lists {
		sets[key] = new(actionSet)
		for name := range strings.FieldsSeq(list) {
			sets[key].add(actionNumber(name))
		}
	}
	return sets
}

// scopeOf returns the S3 actions for which a condition key, given by its KeyName, is defined. It
// returns nil if the key is defined for all of them.
func scopeOf(key string) *actionSet {
	if i := strings.IndexByte(key, '/'); i >= 0 {
		key = key[:i+1]
	}
	return scopes[key]
}

// Defines reports whether a condition key, given by its KeyName, can have a value when an action is
// authorized. No s3: key is defined for the actions of other services.
func Defines(action, key string) bool {
	i, ofS3 := actionNumbers[action]
	if !ofS3 {
		return !strings.HasPrefix(key, "s3:")
	}
	scope := scopeOf(key)
	return scope == nil || scope.has(i)
}

// ActionSpecific reports whether a condition key, given by its KeyName, is defined for only some S3
// actions.
func ActionSpecific(key string) bool { return scopeOf(key) != nil }
