package tablemeta

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireSound checks that a call gave a short error of a known type, or a file that can be read.
func requireSound(t *testing.T, m *Metadata, err error) {
	if err != nil {
		require.True(t, errors.As(err, new(*InvalidError)) || errors.As(err, new(*ConflictError)), err)
		require.Less(t, len(err.Error()), 2000)
		return
	}
	require.True(t, json.Valid(m.JSON()), "%s", m.JSON())
	again := parse(t, m.kind, string(m.JSON()))
	require.Equal(t, m.UUID(), again.UUID())
	require.Equal(t, m.Location(), again.Location())
	for name, value := range again.edit().properties {
		require.Equal(t, value, m.Property(name))
	}
	parse(t, m.kind, string(m.JSONOfRefs()))
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(minimalFormat1))
	f.Add(apply(f, tableWith(f, 2), toFormat3, addKey, setStatistics).JSON())
	f.Add(create(f, View, viewRequest).JSON())
	commits := map[Kind]string{
		Table: commitOf(toFormat3, addColumn(`"int"`), addSnapshot(9, 9), setRef("main", "branch", 9)),
		View:  commitOf(replaceQuery("select 1", "spark")),
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		for kind, commit := range commits {
			m, err := Parse(kind, file)
			requireSound(t, m, err)
			m, err = try(kind, m, commit)
			requireSound(t, m, err)
		}
	})
}

// FuzzRequest uses each input to create and to change a table and a view.
func FuzzRequest(f *testing.F) {
	for _, c := range accepted {
		f.Add(commitOf(c.updates))
	}
	for _, request := range []string{tableRequest, viewRequest, stagedCommit, commitOf(replaceQuery("select 1", "spark"))} {
		f.Add(request)
	}
	bases := map[Kind][]*Metadata{
		Table: {nil, tableWith(f, 3), parse(f, Table, minimalFormat1)},
		View:  {create(f, View, viewRequest)},
	}
	f.Fuzz(func(t *testing.T, request string) {
		for kind := range bases {
			m, err := Create(kind, []byte(request), testEnv)
			requireSound(t, m, err)
			for _, base := range bases[kind] {
				m, err = try(kind, base, request)
				requireSound(t, m, err)
			}
		}
	})
}
