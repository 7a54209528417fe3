package meta

import (
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Level is the highest command level that this code applies.
//
//	1  everything but what follows
//	2  SetReplication, SetVolumeWeight, volumes that bring a weight; a shard may have another number of members than its pool asks for
//	3  small objects whose bytes are in the command (Written.Inline), RaiseLevel
//	4  documents of buckets, and the revision that writes name since then
//	5  checksums of MD5, SHA512 and the XXHASHes
//	6  objects that get another key
//	7  ACLs of objects
//	8  accounts, users, keys and roles; the callers that writes name since then
//	9  origins of buckets; sealed bytes, and keys for them; objects that their writers own
//	10 limits on the work of commands; see docs/format.md
//	11 workers, staged objects, automatic rebalancing
//	12 soft delete, snapshots of buckets, restore jobs
//	13 the change feed, bucket notifications, bucket replication
//	14 erasure-coded pools, compression
//	15 recovery from lost disks; histories count shared bytes once
//	16 histories include the configuration of buckets; purges of single keys; timelines
const Level = object.LevelSettings

// LevelOf is the level that a command needs: the highest that proto/meta.proto says of a field that
// is set in it. Who proposes one above the cluster's level makes sure before that every coordinator
// knows it: one that does not would stop for good (M7). Commands of a higher level raise the
// cluster's when they are applied.
func LevelOf(c *metapb.Command) uint32 { return levelOf(c, metapb.SurveyOf(c)) }

func levelOf(c *metapb.Command, s metapb.Survey) uint32 {
	return max(1, s.Level, c.GetRaiseLevel().GetLevel())
}

// announceLevel carries out RaiseLevel, and comes with each command that is the first of its level:
// gateways see in the layout from when on they may send commands of the level.
func (t *txn) announceLevel() error {
	if t.m.cluster.Level >= t.c.Level {
		return nil
	}
	t.raiseLevel(t.clusterForUpdate())
	return t.layoutChanged()
}

// raiseLevel notes that commands of this one's level are in use; the caller stores the row.
func (t *txn) raiseLevel(c *metapb.ClusterRow) {
	if c.Level < object.LevelRecovery && t.c.Level >= object.LevelRecovery {
		t.startRecount()
	}
	if c.Level < object.LevelSettings && t.c.Level >= object.LevelSettings {
		c.SettingsSince = t.currentMoment()
	}
	c.Level = max(c.Level, t.c.Level)
	t.startClock(c)
}
