// Package meta is the metadata state machine of minikv: commands in, rows out. It knows nothing of
// Raft, clocks, randomness, networks or logging: time, ids and random bytes arrive inside the
// commands, so every replica that applies the same entries has the same rows, byte for byte (Hash).
//
// Invariants:
//
//	M1  A refused command leaves no trace but its recorded result.
//	M2  A command of a session takes effect at most once: a retry gets the first answer.
//	M3  A run's references never rise from 0; the entry that brings them to 0 also queues the run for deletion.
//	M4  Every object, part and body row points only to runs with references > 0.
//	M5  A run is published only with a write quorum of its shards' replicas confirmed: a majority of the members that the row has, whatever
//	    the pool is to have, and of those that will be members; who did not confirm gets a missing row.
//	M6  Work per command is bounded: what could be long (parts of a dead body, uploads of a dead bucket) goes through the queue,
//	    or is refused (limits.go).
//	M7  An entry with an unknown level or field stops Apply for good: guessing would make replicas differ.
//	M8  The inline bytes of an object are a row as long as it lives, under whatever key, and then
//	    while their queue row does; no other object shares them. A move removes them at once, and
//	    leaves a row with their run for as long.
//	M9  A write names the revision of the bucket's documents that allowed it. It is refused when
//	    the bucket has another one.
//	M10 Data counts as kept, or for a snapshot, once and only while no live object has it (holds.go).
package meta
