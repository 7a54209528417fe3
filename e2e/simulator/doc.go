// Package simulator runs whole stores in simulated time, with random workloads and faults, and
// compares them with a reference model. docs/testing.md describes what is simulated.
//
// One seed chooses a plan (plan.go): a layout, features and kinds of fault. The run (run.go) then
// repeats these steps:
//
//  1. A storm: clients work (workload.go) while faults come and go (faults.go).
//  2. An operator follows the store's advice until it is healthy (operator.go).
//  3. An audit compares the store and its reports with the model (model.go, audit.go).
//  4. Sometimes a disaster (disasters.go), followed by steps 2 and 3.
//
// At the end it deletes everything, and checks that nothing is left. Each run has a process of its
// own, because a simulated crash can leave goroutines behind, and a fault of the store can panic.
package simulator
