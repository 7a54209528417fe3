// Package races runs coordinators, volumes and gateways in one process, on in-memory disks and in
// simulated time, and injects lost messages, slow disks and power cuts. Each test targets a
// specific race, and can run hundreds of short histories. In contrast, e2e/simulator runs whole
// stores.
//
// Begin reading at the type sim in sim_test.go, and then at TestSimulated in linearizable_test.go.
package races
