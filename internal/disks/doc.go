// Package disks lets one process use several disks, any of which may fail, hang or be unmounted.
//
// A Set is the disks of one store. Each disk is accessed through a Guard, which takes it out of use
// when it fails. The coordinator's directory is a Mirror over copies on some of the disks. The file
// DISKS on every disk holds the Record that says which copies are current.
//
//	K1 A change to the mirror returns only when every current copy has it. A copy that misses a
//	   change is dropped from the record first, so each current copy is what a crash could leave
//	   of a single disk.
//	K2 A record counts once half of the sound disks of the previous one have synced it. A start
//	   needs more than half of the sound disks, so it sees every record that counted. One record
//	   adds or removes at most one sound disk.
//	K3 A start first reserves a new epoch on more than half of the sound disks, and then writes its
//	   record. A record that an earlier process left half written never outranks a later one.
//	K4 Only the first start and Set.Add write to a directory that is not a disk of the store.
//	K5 No call waits for a disk longer than the timeout. An abandoned read has its own buffer, and
//	   a disk is not opened again until all abandoned calls have returned.
//	K6 A start chooses among the current copies by their verified content. It never goes on with
//	   one that ends before an entry that any of them has synced.
//	K7 Damage is never copied, and a copy is overwritten only by a verified one that has all its
//	   writes. Any other is moved aside.
//	K8 Disks are recorded as lost only when the start has found metadata to go on with.
//	K9 A start never goes on with a copy from before the last start or clean stop (stamp.go).
//
// docs/model/disks.pml checks K1 to K3.
package disks
