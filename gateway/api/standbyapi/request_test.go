package standbyapi

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/proto/metapb"
)

func TestCountElements(t *testing.T) {
	q := &standbypb.Request{
		Key:        "key",
		Parts:      slices.Repeat([]*metapb.CompletePart{{Number: 1, Checksum: new(metapb.Checksum)}}, 10_000),
		Report:     &standbypb.Report{Held: []*metapb.LogPosition{{}, {}}},
		Identities: [][]byte{{1}, {2}},
	}
	text, err := proto.Marshal(q)
	require.NoError(t, err)
	message := q.ProtoReflect().Descriptor()
	require.Equal(t, 20_005, countElements(text, message))
	require.Equal(t, 20_004, countElements(text[:len(text)-1], message))
}

// The depth of countElements is limited only by the types of the messages.
func TestNoMessageOfARequestContainsItself(t *testing.T) {
	var visit func(message protoreflect.MessageDescriptor, parents []protoreflect.FullName)
	visit = func(message protoreflect.MessageDescriptor, parents []protoreflect.FullName) {
		require.NotContains(t, parents, message.FullName())
		for i := range message.Fields().Len() {
			if nested := message.Fields().Get(i).Message(); nested != nil {
				visit(nested, append(parents, message.FullName()))
			}
		}
	}
	visit(new(standbypb.Request).ProtoReflect().Descriptor(), nil)
}
