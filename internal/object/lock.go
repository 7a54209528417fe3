package object

// The retention modes of object lock.
const (
	Governance = 1 // a caller with the bypass permission may override it
	Compliance = 2 // no caller may override it
)

// The states of a legal hold. Zero means that no hold was ever set.
const (
	HoldOn  = 1
	HoldOff = 2
)

// The limits of a bucket's default retention period.
const (
	LockDaysMax  = 36500
	LockYearsMax = 100
)

// The messages of object lock errors: a version is protected, or the bucket has no object lock
// configuration.
const (
	Locked = "Access Denied because object protected by object lock."
	NoLock = "Bucket is missing Object Lock Configuration"
)
