// Package nodes tests whole nodes and clusters inside the test's process, on disks and a network in
// memory.
package nodes
