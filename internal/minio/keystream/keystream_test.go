package keystream

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

var secret = Secret{"secret key", "salt"}

func versionsOf(bodies ...string) (all []object.ImportedVersion) {
	for _, body := range bodies {
		all = append(all, object.ImportedVersion{
			Row:   &metapb.ObjectRow{Size: uint64(len(body)), ModifiedMs: 1, BodyId: []byte("stored data")},
			Parts: []*metapb.PartRow{{Number: 3, Size: uint64(len(body))}},
			Open:  func(int64, int64) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(body)), nil },
		})
	}
	return all
}

func dataOf(v object.ImportedVersion) (string, error) {
	r, err := v.Open(0, int64(v.Row.Size))
	if err != nil {
		return "", err
	}
	data, err := io.ReadAll(r)
	return string(data), err
}

func TestVersionsCanBeSkippedButNotReadTwice(t *testing.T) {
	var body bytes.Buffer
	require.NoError(t, Write(&body, secret, versionsOf(strings.Repeat("a", 300_000), "", "the last one"), true))
	got, err := Read(&body, secret)
	require.NoError(t, err)
	require.Nil(t, got[2].Row.BodyId)
	data, err := dataOf(got[2])
	require.NoError(t, err)
	require.Equal(t, "the last one", data)
	_, err = dataOf(got[0])
	require.ErrorContains(t, err, "repeat the request")
}

func TestChangedBodyGivesNoChangedBytes(t *testing.T) {
	var body bytes.Buffer
	require.NoError(t, Write(&body, secret, versionsOf(strings.Repeat("a", 300_000)), true))
	_, err := Read(bytes.NewReader(body.Bytes()), Secret{secret.SecretKey, "another salt"})
	require.ErrorContains(t, err, "was changed")

	body.Bytes()[body.Len()-20] ^= 1
	got, err := Read(&body, secret)
	require.NoError(t, err)
	data, err := dataOf(got[0])
	require.ErrorContains(t, err, "was changed")
	require.Less(t, len(data), 300_000)
	require.Empty(t, strings.Trim(data, "a"))
}

func TestUnreadableVersionEndsTheBody(t *testing.T) {
	versions, damage := versionsOf("one", "two", "six"), errors.New("damage")
	versions[1].Open = func(int64, int64) (io.ReadCloser, error) { return nil, damage }
	var body bytes.Buffer
	require.ErrorIs(t, Write(&body, secret, versions, true), damage)
	got, err := Read(&body, secret)
	require.NoError(t, err)
	_, err = dataOf(got[1])
	require.ErrorContains(t, err, "the body ends")
}

func FuzzDecode(f *testing.F) {
	list, err := encodeList(versionsOf("one", "two"))
	require.NoError(f, err)
	f.Add(append(list, "onetwo"...))
	f.Add([]byte("\x00\x00\x00\x04[{}]"))
	f.Fuzz(func(t *testing.T, plain []byte) {
		_, err := Read(bytes.NewReader(plain), secret)
		require.Error(t, err, "the frames have no valid tags")
		versions, err := decode(bytes.NewReader(plain))
		require.Equal(t, err == nil, len(versions) > 0)
		for _, v := range versions {
			if data, err := dataOf(v); err == nil {
				require.Len(t, data, int(v.Row.Size))
			}
		}
	})
}
