//go:build e2e

// Package ldap tests the users and groups of real LDAP servers, OpenLDAP and Samba, with the real
// binary. Begin reading at ldapStore in ldap_test.go.
package ldap

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
