package changestream

import (
	"bytes"
	"encoding/json"
	"io"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// FuzzParseID checks that ParseID accepts only one spelling of each id.
func FuzzParseID(f *testing.F) {
	for _, seed := range []string{"", ".", ID{Number: 7}.String(), ID{}.String() + "0", "AB.1", ID{Feed: [16]byte{0xab}, Number: 1<<64 - 1}.String()} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if id, err := ParseID(text); err == nil {
			require.Equal(t, text, id.String())
		}
	})
}

// FuzzRead checks that no object key can end its event or begin another one, and that a truncated
// stream yields no partial event.
func FuzzRead(f *testing.F) {
	f.Add("a\n\nid: 1\r\nevent: error\ndata: {}\n\n", uint16(0))
	f.Add("k", uint16(40))
	f.Fuzz(func(t *testing.T, key string, cut uint16) {
		require.Error(t, Read(bytes.NewReader([]byte(key)), func(Event) error { return nil }))
		if !utf8.ValidString(key) || len(key) > 4096 {
			return
		}
		stream := Append(nil, "1", "put", Change{Key: key})
		missing := int(cut) % len(stream)
		var keys []string
		require.Equal(t, io.ErrUnexpectedEOF, Read(bytes.NewReader(stream[:len(stream)-missing]), func(e Event) error {
			var c Change
			require.NoError(t, json.Unmarshal(e.Data, &c))
			keys = append(keys, e.ID+e.Type+c.Key)
			return nil
		}))
		require.Equal(t, map[bool][]string{true: {"1put" + key}}[missing == 0], keys)
	})
}
