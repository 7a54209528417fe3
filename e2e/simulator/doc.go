// Package simulator runs whole stores in simulated time, with random workloads and faults, and
// compares them with a reference model. docs/testing.md describes what is simulated.
//
// A seed chooses a plan (plan.go): a layout, features and kinds of fault. The run then repeats
// these steps:
//
//  1. A storm: clients send requests (workload.go) while faults are injected (faults.go).
//  2. A simulated operator follows the store's advice until the store is healthy (operator.go).
//  3. An audit compares the store and its reports with the model (model.go, audit.go).
//  4. Sometimes a disaster (disasters.go), followed by steps 2 and 3.
//
// In half of the runs, the operator also grows the store, lowers and raises its replication factor
// and replaces nodes (procedures.go), and the status must be true at each step (claims.go).
// Some runs also make backups (backups.go), and restore them into new stores (restores.go).
// Their repository may be damaged or full after a round (incidents.go).
// Half of all runs age their store with overwrites, also on nearly full disks (churn.go).
// A third have slow links and disks (speeds.go), and begin with a check that slowness alone fails
// nothing (progress.go).
//
// At the end, the run deletes all objects and checks that nothing has leaked. Each run has its own
// process, because a simulated crash can leave goroutines behind, and a bug in the store can panic.
//
// The main types are sim (one run), site (one store), machine (the host of one node) and bucket (a
// bucket with its client and its model). Begin reading at the function run in run.go.
package simulator
