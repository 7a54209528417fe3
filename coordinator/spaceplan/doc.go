// Package spaceplan decides what a coordinator gives up, delays and refuses while disk space is
// short. It has no I/O, clock or locks: the coordinator passes an [Observation], and carries out
// the [Action] that it gets back.
//
// Begin with plan.go, which has the order in which a store gives up data. observation.go has the
// inputs, and limits.go every threshold. The other files compute the room of the store (room.go)
// and of its volumes (survey.go), the recent writes (load.go), what waiting writes can expect
// (outlook.go), and the rules for the coordinator's own disk (metadata.go).
//
// The scripts in coordinator/testdata/space show these decisions through a real coordinator.
package spaceplan
