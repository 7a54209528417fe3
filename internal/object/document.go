package object

// Bounds of a bucket's documents, in bytes.
const (
	DocumentBytesMax  = 256 << 10
	DocumentsBytesMax = 1 << 20 // of all together
)

// The parts of a bucket's configuration that are not documents, as its history names them.
const (
	SettingVersioning = "versioning"
	SettingObjectLock = "object-lock"
	SettingQuota      = "quota"
	SettingStorage    = "storage"
	SettingSoftDelete = "soft-delete"
)

// LevelDocuments is the level of commands that a cluster must be at before buckets have documents.
const LevelDocuments = 4
