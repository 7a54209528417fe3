// Package nodes tests whole nodes and clusters inside the test's process, on in-memory disks and an
// in-memory network. Begin reading at TestEveryAdminOperation in admin_test.go. The shared helpers
// are in site_test.go and open_test.go.
package nodes
