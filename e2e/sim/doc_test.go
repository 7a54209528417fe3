// Package sim runs coordinators, volumes and gateways in one process, on disks in memory and in
// simulated time, and injects lost messages, slow disks and power cuts. Its tests aim at
// single races, and run hundreds of short histories each. e2e/simulator runs whole stores.
package sim
