package object

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

// A version has only one id that is accepted, so no other spelling evades a policy.
func FuzzVersionID(f *testing.F) {
	for _, id := range []string{
		"", "null", "0000000000000000000000ff", "6ba7b810-9dad-11d1-80b4-00c04fd430c8", "6BA7B810-9DAD-11D1-80B4-00C04FD430C8",
		"6ba7b8109-dad-11d1-80b4-00c04fd430c8", "------------------------------------",
	} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		row := new(metapb.ObjectRow)
		row.Uuid, _ = ParseUUID(id)
		row.Version, row.NullVersion, _ = ParseVersion(id)
		require.Equal(t, CheckVersionID(id) == nil, id != "" && VersionID(row) == id)
	})
}
