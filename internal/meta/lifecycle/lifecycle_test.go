package lifecycle

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const day = Day(24 * time.Hour)

func rules(t *testing.T, text string) *Rules {
	r, err := Parse([]byte("<LifecycleConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">" + text + "</LifecycleConfiguration>"))
	require.NoError(t, err)
	return r
}

func at(s string) time.Time {
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		panic(err)
	}
	return t
}

// The first case is the example from AWS's documentation of lifecycle rules.
func TestAfter(t *testing.T) {
	require.Equal(t, at("2014-01-19T00:00:00Z"), day.After(at("2014-01-15T10:30:00Z"), 3))
	require.Equal(t, at("2014-01-18T00:00:00Z"), day.After(at("2014-01-15T00:00:00Z"), 3))
	require.Equal(t, 2262, day.After(at("2014-01-15T00:00:00Z"), 1<<31-1).Year())
}

func TestFilters(t *testing.T) {
	tags := maps.All(map[string]string{"a": "1", "b": "2"})
	o := Object{Key: "logs/x", Size: 100, Tags: tags}
	for filter, matches := range map[string]bool{
		"<Prefix>logs/</Prefix>":                                              true,
		"<Prefix>log</Prefix>":                                                true,
		"<Prefix>x</Prefix>":                                                  false,
		"<Filter></Filter>":                                                   true,
		"<Filter><Prefix/></Filter>":                                          true,
		"<Filter><Prefix>x</Prefix></Filter>":                                 false,
		"<Filter><Tag><Key>a</Key><Value>1</Value></Tag></Filter>":            true,
		"<Filter><Tag><Key>a</Key><Value>2</Value></Tag></Filter>":            false,
		"<Filter><Tag><Key>c</Key><Value></Value></Tag></Filter>":             false,
		"<Filter><ObjectSizeGreaterThan>100</ObjectSizeGreaterThan></Filter>": false,
		"<Filter><ObjectSizeGreaterThan>99</ObjectSizeGreaterThan></Filter>":  true,
		"<Filter><ObjectSizeLessThan>100</ObjectSizeLessThan></Filter>":       false,
		"<Filter><ObjectSizeLessThan>101</ObjectSizeLessThan></Filter>":       true,
		"<Filter><And><Prefix>l</Prefix><Tag><Key>a</Key><Value>1</Value></Tag><Tag><Key>b</Key><Value>2</Value></Tag></And></Filter>": true,
		"<Filter><And><Prefix>l</Prefix><Tag><Key>a</Key><Value>1</Value></Tag><Tag><Key>b</Key><Value>3</Value></Tag></And></Filter>": false,
	} {
		r := rules(t, "<Rule><ID>r</ID><Status>Enabled</Status>"+filter+"<Expiration><Days>1</Days></Expiration></Rule>")
		require.Equal(t, matches, !r.Object(day, o, at("2020-01-01T01:00:00Z")).At.IsZero(), filter)
	}
}

func TestDue(t *testing.T) {
	r := rules(t, `<Rule><ID>off</ID><Status>Disabled</Status><Prefix/><Expiration><Days>1</Days></Expiration></Rule>
		<Rule><ID>ten</ID><Status>Enabled</Status><Prefix/><Expiration><Days>10</Days></Expiration>
		  <NoncurrentVersionExpiration><NoncurrentDays>5</NoncurrentDays><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
		<Rule><ID>date</ID><Status>Enabled</Status><Filter><Prefix>d</Prefix></Filter><Expiration><Date>2020-01-05T00:00:00.000Z</Date></Expiration></Rule>
		<Rule><ID>marker</ID><Status>Enabled</Status><Filter><Prefix>m</Prefix></Filter><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>
		  <AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule>`)
	from := at("2020-01-01T12:00:00Z")
	require.Equal(t, Due{at("2020-01-12T00:00:00Z"), "ten"}, r.Object(day, Object{Key: "x"}, from))
	require.Equal(t, Due{at("2020-01-05T00:00:00Z"), "date"}, r.Object(day, Object{Key: "d"}, from))
	require.Equal(t, Due{from, "marker"}, r.Alone(day, "m", from))
	require.Equal(t, Due{at("2020-01-12T00:00:00Z"), "ten"}, r.Alone(day, "x", from))
	require.Equal(t, Due{at("2020-01-03T00:00:00Z"), "marker"}, r.Upload(day, "m", from))
	require.Zero(t, r.Upload(day, "x", from))
	due, _ := r.Older(day, Object{Key: "x"}, from, at("2020-01-06T23:59:59Z"))
	require.False(t, due)
	due, keep := r.Older(day, Object{Key: "x"}, from, at("2020-01-07T00:00:00Z"))
	require.True(t, due)
	require.Equal(t, 2, keep)
}
