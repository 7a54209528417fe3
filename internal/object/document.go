package object

// Size limits of a bucket's configuration documents, in bytes.
const (
	DocumentBytesMax  = 256 << 10
	DocumentsBytesMax = 1 << 20 // for all documents of a bucket together
)

// The names under which a bucket's history records the settings that are not stored as documents.
const (
	SettingVersioning = "versioning"
	SettingObjectLock = "object-lock"
	SettingQuota      = "quota"
	SettingStorage    = "storage"
	SettingSoftDelete = "soft-delete"
	SettingSlashes    = "leading-slashes"
)
