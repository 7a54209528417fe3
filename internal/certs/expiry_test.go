package certs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// While a CA is being replaced, ca.crt holds both certificates. NodeExpiries must report the one
// that signed the node's certificate.
func TestNodeExpiriesUseSigningCA(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	old, err := NewCA("old", now, time.Hour)
	require.NoError(t, err)
	ca, err := NewCA("new", now, 200*24*time.Hour)
	require.NoError(t, err)
	require.NoError(t, SaveCA(dir, ca))
	require.NoError(t, os.WriteFile(filepath.Join(dir, CACertFile), append(old.Pair().Cert, ca.Pair().Cert...), 0o600))
	pair, err := ca.Issue(Request{Identity: Identity{Node: "n1", Roles: AllRoles}, Validity: 50 * 24 * time.Hour})
	require.NoError(t, err)
	require.NoError(t, SaveNode(dir, "n1", pair))
	all, err := NodeExpiries(dir, "n1")
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.WithinDuration(t, now.Add(50*24*time.Hour), all[0].NotAfter, time.Minute)
	require.WithinDuration(t, now.Add(50*24*time.Hour*3/4), all[0].Soon, time.Hour, "a new one never ends soon")
	require.WithinDuration(t, now.Add(200*24*time.Hour), all[1].NotAfter, time.Minute)
	require.WithinDuration(t, now.Add(170*24*time.Hour), all[1].Soon, time.Minute)

	server, err := ServerExpiry(NodeFiles(dir, "n1"))
	require.NoError(t, err)
	require.Equal(t, all[0], server)
}
