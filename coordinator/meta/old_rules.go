package meta

// This file names the rules of Apply that began at a format level up to object.LevelFloor. No store
// serves below that level, but their former versions stay for good: a killed store has unapplied
// entries, a damaged snapshot falls back to an older one, and a restore can replay a whole log.
// Under today's rules, coordinators could refuse an acknowledged command of such a log.
//
// docs/format.md describes what each level has added.

// These are the levels at which a rule began.
const (
	levelIdentity       = 8
	levelLimits         = 10
	levelWorkers        = 11
	levelSoftDelete     = 12
	levelChanges        = 13
	levelRecovery       = 15
	levelSettings       = 16
	levelTimelines      = 16
	levelRestoreFilters = 17
	levelImport         = 19
	levelLeftOut        = 20
	levelStayIsolated   = 20
	levelCut            = 24
)

// rule holds from a format level on.
type rule struct{ level uint32 }

func (r *rule) at(level uint32) bool { return level >= r.level }

// follows reports whether a rule holds for the command of t.
func (t *txn) follows(r *rule) bool { return r.at(t.m.cluster.GetLevel()) }

// oldRules lists the rules in the order of their declarations, for TestEveryOldRuleIsTested.
var oldRules []*rule

func since(level uint32) *rule {
	r := &rule{level}
	oldRules = append(oldRules, r)
	return r
}

// Rules of the cluster and its clock.
var (
	enforcesLimits          = since(levelLimits)
	startsTrustedTime       = since(levelLimits)
	datesFromTrustedTime    = since(levelLimits)
	doublesOnlyCheckedTicks = since(levelLimits)
	limitsRetentionStart    = since(levelLimits)
	recordsCreatedLevel     = since(levelWorkers)
	keepsTimelines          = since(levelTimelines)
)

// Rules of buckets and objects.
var (
	countsNewBuckets    = since(levelIdentity)
	writersOwnObjects   = since(levelLimits)
	copiesMovedSources  = since(levelWorkers)
	sharesInlineBytes   = since(levelSoftDelete)
	givesBucketsNonces  = since(levelSettings)
	acceptsUUIDVersions = since(levelImport)
)

// Rules of identities and the key ring.
var (
	indexesMembers        = since(levelLimits)
	checksSecretRingKeys  = since(levelLimits)
	protectsRemoteSecrets = since(levelChanges)
)

// Rules of soft delete.
var (
	keepsBucketsWithHistory = since(levelSoftDelete)
	usesHolds               = since(levelRecovery)
	recountsAtRaise         = since(levelRecovery)
	disownsDeletedBuckets   = since(levelRecovery)
	correctsTimes           = since(levelRecovery)
	countsKeptMetadata      = since(levelSettings)
	keepsSettings           = since(levelSettings)
	datesSettingsAtRaise    = since(levelSettings)
	preservesNullVersions   = since(levelSettings)
	plansForNullVersions    = since(levelSettings)
	revivesNullVersions     = since(levelSettings)
	revertsPublicACLs       = since(levelRestoreFilters)
)

// Rules of workers and pairs.
var (
	anySkipClearsError   = since(levelSettings)
	walksAfterTakeover   = since(levelTimelines)
	datesHandovers       = since(levelTimelines)
	walksOwnVersions     = since(levelTimelines)
	holdsPrimaryPosition = since(levelTimelines)
	replicasRaiseLevel   = since(levelImport)
	keepsDeepWalkDue     = since(levelLeftOut)
	recordsArrivals      = since(levelCut)
)

// Rules of the restore of a backup.
var (
	endsHistoryAtRebase = since(levelSoftDelete)
	recordsRestoredData = since(levelStayIsolated)
)
