package tablemeta

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// many joins n copies of a format, with the numbers from 10.
func many(n int, format string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i+10)
	}
	return strings.Join(parts, ",")
}

func liveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // pools keep their content for one collection
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// TestMemoryIsProportionalToTheInput fills each collection with its smallest elements, and measures
// the input, the base and the result together, with and without the builder.
func TestMemoryIsProportionalToTheInput(t *testing.T) {
	file := string(tableWith(t, 1).JSON())
	insert := func(after, text string) string { return strings.Replace(file, after, after+text, 1) }
	for name, c := range map[string]struct {
		file, update string
		factor       float64
	}{
		"real snapshots": {string(tableWith(t, 300).JSON()), toFormat3, 3},
		"schemas":        {insert(`"schemas":[`, many(8000, `{"schema-id":%d,"a":"bcd"}`)+","), addColumn(`"int"`), 6},
		"refs":           {insert(`"refs":{`, many(8000, `"%x":{"snapshot-id":1,"type":"tag"}`)+","), toFormat3, 6},
		"properties":     {insert(`"properties":{`, many(8000, `"%x":""`)), toFormat3, 6},
		"removals":       {file, `{"action":"remove-snapshots","snapshot-ids":[` + many(8000, "%d") + `]}`, 6},
		"columns": {file, `{"action":"add-schema","schema":{"fields":[` +
			many(8000, `{"id":%d,"name":"%[1]x","required":true,"type":"int"}`) + `]}}`, 6},
	} {
		before := liveBytes()
		commit, err := ParseCommit(Table, []byte(commitOf(c.update)))
		require.NoError(t, err)
		base := parse(t, Table, c.file)
		b := newBuilder(Table, base, testEnv)
		b.run(commit.updates)
		m, err := b.finish()
		require.NoError(t, err)
		input := float64(len(c.file) + len(c.update))
		during := float64(liveBytes()-before) / input
		runtime.KeepAlive(b)
		after := float64(liveBytes()-before) / input
		runtime.KeepAlive([]any{commit, base, m, c})
		t.Logf("%s: %.1f bytes per input byte, and %.1f with the builder", name, after, during)
		require.Less(t, after, c.factor, name)
		require.Less(t, during, 16.0, name)
	}
}

func TestCollectionsAreLimited(t *testing.T) {
	for message, update := range map[string]string{
		"100000 elements": `{"action":"remove-snapshots","snapshot-ids":[` + many(elementsMax+1, "%d") + `]}`,
		"10000 fields":    `{"action":"set-properties","updates":{` + many(propertiesMax+1, `"%d":""`) + `}}`,
		"128 fields":      `{"action":"set-location",` + many(fieldsMax, `"%d":0`) + `}`,
	} {
		_, err := try(Table, tableWith(t, 0), commitOf(update))
		requireError[*InvalidError](t, err, message)
	}
}
