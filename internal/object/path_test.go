package object

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzSplitPath(f *testing.F) {
	for _, key := range []string{"", "a/b", "/a//../b", "a%20b?c#d", "s3://other/key"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, want string) {
		for _, scheme := range []string{"", "s3://", "S3://"} {
			bucket, key := SplitPath(scheme + "photos/" + want)
			require.Equal(t, []string{"photos", want}, []string{bucket, key})
			if want != "" {
				require.Equal(t, "arn:aws:s3:::photos/"+want, ResourceARN(scheme+"photos/"+want))
			}
		}
	})
}
