//go:build e2e

package migration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
)

// portableProperties is like visibleProperties, but keeps only the properties that every S3 server
// reports in the same way.
func portableProperties(t *testing.T, c *s3.Client, bucket string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for key, text := range visibleProperties(t, c, bucket) {
		var fields []any
		require.NoError(t, json.Unmarshal([]byte(text), &fields))
		// Omit the storage class, which is only a label in minikv, and the CRC64NVME checksum, which the
		// other server may not have.
		// Sort the tags, because each response can have them in a different order.
		tags, _ := fields[11].([]any)
		slices.SortFunc(tags, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		all[key] = fmt.Sprint(fields[0], fields[1], fields[3:10], tags)
	}
	return all
}
