package standbyrpc

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/replication/standbyrpc/standbypb"
)

// FuzzReadRequest checks that a request is accepted only if the header matches its exact bytes, and
// that the data after the request stays unread.
func FuzzReadRequest(f *testing.F) {
	text, err := proto.Marshal(&standbypb.Request{Operation: standbypb.Operation_PUT, Key: "k"})
	require.NoError(f, err)
	f.Add(headerOf(text), append(text, "data"...))
	f.Add(headerOf(nil), []byte{})
	f.Add("-1:", text)
	f.Add("99999999999:00", text)
	f.Fuzz(func(t *testing.T, header string, body []byte) {
		r := bytes.NewReader(body)
		if _, n, err := ReadRequest(header, r); err == nil {
			rest, _ := io.ReadAll(r)
			require.Equal(t, header, headerOf(body[:n]))
			require.True(t, bytes.Equal(body[n:], rest))
		}
		if proto.Unmarshal(body, new(standbypb.Request)) == nil && len(body) <= RequestMax {
			_, n, err := ReadRequest(headerOf(body), bytes.NewReader(body))
			require.NoError(t, err)
			require.Len(t, body, n)
		}
	})
}
