// Package certs issues and reads the TLS certificates of a cluster: a private CA, and for each node
// a certificate that states its name and roles.
//
// An Identity is a node's name and Roles, and a CA issues certificates for identities. Begin with
// identity.go, and then read CA.Issue in issue.go. Reloader serves a certificate whose files may
// change, and Expiry describes when a certificate must be renewed. pool.go loads the CA
// certificates for every kind of connection.
//
// Invariants:
//
//	C1 A role is granted only by a URI name minikv://role/<gateway|coordinator|volume>/<node> in a
//	   certificate that the cluster's CA signed. A malformed name, an unknown role or a second node
//	   name makes the whole certificate invalid.
//	C2 Keys are ECDSA P-256, and files are readable only by their owner. Only RenewNode replaces an
//	   existing file.
package certs
