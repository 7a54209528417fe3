// Package redundancy answers what a store survives, and what it is meant to survive. The status,
// the list of pools, the metrics and the shard moves all use these answers.
//
// A [Record] has what operators have decided. [GoalOf] derives the target replication factor from
// it, and [Assess] compares the store with that goal. The package changes nothing.
package redundancy
