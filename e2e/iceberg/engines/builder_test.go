package engines

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"minikv/internal/iceberg/tablemeta"
)

var seeds = flag.Int("builder.seeds", 150, "the number of sequences to compare with iceberg-go's builder")

const (
	tableUUID  = "0b7c4f0e-5a4d-4c1b-9d55-3f2a6e8c1d90"
	location   = "s3://lake/t"
	baseSchema = `{"type":"struct","schema-id":0,"identifier-field-ids":[7],"fields":[
		{"id":7,"name":"id","required":true,"type":"long"},{"id":5,"name":"at","required":false,"type":"timestamp"},
		{"id":9,"name":"tags","required":false,"type":
			{"type":"map","key-id":2,"key":"string","value-id":1,"value":"int","value-required":false}}]}`
)

// pair is one table in both implementations. Neither ever continues from the other's result.
type pair struct {
	ours   *tablemeta.Metadata
	theirs table.Metadata
}

func env() tablemeta.Env {
	now := time.Now()
	return tablemeta.Env{Now: now, BaseFile: fmt.Sprintf("%s/%d.json", location, now.Unix()), UUID: tableUUID, Location: location}
}

func newPair(t *testing.T, format int, schemaJSON string) pair {
	request := fmt.Appendf(nil, `{"schema":%s,"properties":{"format-version":"%d"}}`, schemaJSON, format)
	ours, err := tablemeta.Create(tablemeta.Table, request, env())
	require.NoError(t, err)
	var schema iceberg.Schema
	require.NoError(t, json.Unmarshal([]byte(schemaJSON), &schema))
	theirs, err := table.NewMetadataWithUUID(&schema, iceberg.UnpartitionedSpec, table.UnsortedSortOrder, location,
		iceberg.Properties{"format-version": fmt.Sprint(format)}, uuid.MustParse(tableUUID))
	require.NoError(t, err)
	return pair{ours, theirs}
}

func (p pair) applyOurs(updates string) (*tablemeta.Metadata, error) {
	commit, err := tablemeta.ParseCommit(tablemeta.Table, []byte(`{"updates":[`+updates+`]}`))
	if err != nil {
		return nil, err
	}
	return commit.Apply(p.ours, env())
}

func (p pair) applyTheirs(updates string) (table.Metadata, error) {
	var parsed table.Updates
	if err := json.Unmarshal([]byte("["+updates+"]"), &parsed); err != nil {
		return nil, err
	}
	return table.UpdateTableMetadata(p.theirs, parsed, env().BaseFile)
}

// apply requires that both refuse the updates, or give equal files that the other can read.
func (p *pair) apply(t *testing.T, updates string) (applied bool) {
	ours, ourErr := p.applyOurs(updates)
	theirs, theirErr := p.applyTheirs(updates)
	require.Equal(t, theirErr == nil, ourErr == nil, "ours: %v\ntheirs: %v\n%s", ourErr, theirErr, updates)
	if ourErr != nil {
		return false
	}
	theirFile := encode(t, theirs)
	require.Equal(t, fields(t, theirFile), fields(t, ours.JSON()), updates)
	_, err := table.ParseMetadataBytes(ours.JSON())
	require.NoError(t, err)
	_, err = tablemeta.Parse(tablemeta.Table, theirFile)
	require.NoError(t, err)
	p.ours, err = tablemeta.Parse(tablemeta.Table, ours.JSON())
	require.NoError(t, err)
	p.theirs = theirs
	return true
}

func encode(t *testing.T, v any) []byte {
	text, err := json.Marshal(v)
	require.NoError(t, err)
	return text
}

// fields decodes a file without the fields that mean the same if they are absent.
func fields(t *testing.T, file []byte) (decoded map[string]any) {
	d := json.NewDecoder(bytes.NewReader(file))
	d.UseNumber()
	require.NoError(t, d.Decode(&decoded))
	prune("", decoded)
	return decoded
}

// prune removes such fields from a value, and reports whether the value is one itself.
func prune(name string, value any) bool {
	switch v := value.(type) {
	case map[string]any:
		maps.DeleteFunc(v, prune)
		return len(v) == 0
	case []any:
		for _, element := range v {
			prune("", element)
		}
		return len(v) == 0
	case json.Number:
		return (name == "current-snapshot-id" && v == "-1") || (name == "sequence-number" && v == "0")
	}
	return value == nil
}

// The sequences run in simulated time, so that even the timestamps must be equal.
func TestSeededUpdatesMatchIcebergGo(t *testing.T) {
	const commits, tableUpdates = 40, 23
	actionPattern := regexp.MustCompile(`"action":"[^"]+"`)
	actions := map[string]bool{}
	refusals := 0
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, 1+seed%3, baseSchema)
				g := generator{t: t, Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
				for range commits {
					time.Sleep(time.Second)
					updates := g.commit(p)
					if !p.apply(t, updates) {
						refusals++
						continue
					}
					for _, action := range actionPattern.FindAllString(updates, -1) {
						actions[action] = true
					}
				}
			})
		})
	}
	t.Logf("%d commits, of which both refused %d", *seeds*commits, refusals)
	require.Len(t, actions, tableUpdates)
	require.NotZero(t, refusals)
}
