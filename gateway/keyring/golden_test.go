package keyring

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// Golden data from an existing store: a ring key that is wrapped for two slots, and a secret that
// the key has encrypted.
const (
	goldenRow = "0801125208011210ad5e64c0e57e7bc79277b206150a1c2e1a3c9f78424590ca3027f0c853fb2e8c79ca6de8" +
		"b56b6e6b2af2d4cc1b941b39b00578af0adc51ec8358d1161b4b8e2c13af30a34e4ced50dee0281fa4c01252" +
		"08021210748e8680df9e1f679abb9501569adab91a3c8c0ed4c42a9bc351ab6e6a4c99bfa4e297792942467d" +
		"07e58098c90561c290d5dd6850382f88fa196422b7d4ee33031038888c2cd594c6d777cbfde4180120efe3f3" +
		"a8aa34"
	goldenSealed = "0100000001787a0ec43b53ea9a548624c5d27b1717561be68b6aef3aafe9c8f2eb9043e4b21a286667c4f3"
)

func TestSealedSecretsStayReadable(t *testing.T) {
	defer func(m uint32) { secretMemory = m }(secretMemory)
	secretMemory = 64 << 10
	row := new(metapb.RingRow)
	b, err := hex.DecodeString(goldenRow)
	require.NoError(t, err)
	require.NoError(t, proto.Unmarshal(b, row))
	sealed, err := hex.DecodeString(goldenSealed)
	require.NoError(t, err)
	for _, slot := range []Slot{file(1), long} {
		secret, err := New(&fakeStore{rows: []*metapb.RingRow{row}}, slot).Open(t.Context(), SecretPurpose("AKIA"), sealed)
		require.NoError(t, err)
		require.Equal(t, "the secret", string(secret))
	}
}
