package bucketconfig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	awsQueue   = "arn:aws:sqs:us-east-1:123456789012:q"
	minioQueue = "arn:minio:sqs::q:webhook"
)

// queueRule returns the XML of a QueueConfiguration. The filters are alternating names and values.
func queueRule(arn, event string, filters ...string) string {
	text := fmt.Sprintf("<QueueConfiguration><Queue>%s</Queue><Event>s3:%s</Event><Filter><S3Key>", arn, event)
	for i := 0; i < len(filters); i += 2 {
		text += fmt.Sprintf("<FilterRule><Name>%s</Name><Value>%s</Value></FilterRule>", filters[i], filters[i+1])
	}
	return text + "</S3Key></Filter></QueueConfiguration>"
}

func notificationOf(rules string) (Document, error) {
	return parseNotification([]byte("<NotificationConfiguration>" + rules + "</NotificationConfiguration>"))
}

var notificationCases = []struct{ rules, refusal string }{
	{queueRule(awsQueue, "ObjectCreated:*", "prefix", "a") + queueRule(awsQueue, "ObjectCreated:*", "Prefix", "b"), ""},
	{queueRule(awsQueue, "ObjectCreated:*", "suffix", ".jpg") + queueRule(awsQueue, "ObjectCreated:*", "suffix", ".png"), ""},
	{queueRule(awsQueue, "ObjectCreated:Put") + queueRule(awsQueue, "ObjectCreated:Post"), ""},
	{queueRule(minioQueue, "ObjectCreated:*") + queueRule(minioQueue, "ObjectCreated:Put"), ""},
	{"<CloudFunctionConfiguration><Event>e</Event><CloudFunction>arn:aws:lambda:r:1:function:f:live</CloudFunction></CloudFunctionConfiguration>", ""},
	{queueRule(awsQueue, "ObjectCreated:*", "prefix", "a") + queueRule(awsQueue+"2", "ObjectCreated:Put", "suffix", "b"), "ambiguously"},
	{queueRule(minioQueue, "ObjectCreated:*") + queueRule(minioQueue, "ObjectCreated:*"), "appears twice"},
	{queueRule(awsQueue, "ObjectCreated:*", "prefix", "a", "Prefix", "b"), "more than one prefix"},
	{queueRule(awsQueue, "ObjectCreated:*", "infix", "a"), "prefix or suffix"},
	{queueRule(awsQueue, "ObjectCreated:*", "prefix", strings.Repeat("a", 1025)), "at most 1024"},
	{queueRule(minioQueue, "ObjectCreated:*", "prefix", "*a*"), "wildcard"},
	{queueRule("arn:aws:sns:us-east-1:1:q", "ObjectCreated:*"), "could not be parsed"},
	{strings.ReplaceAll(queueRule(awsQueue, "a")+queueRule(awsQueue, "b"), "<Queue>", "<Id>same</Id><Queue>"), "IDs must be unique"},
	{"<QueueConfiguration><Queue>" + awsQueue + "</Queue></QueueConfiguration>", "at least one Event"},
	{"<EventBridgeConfiguration/>", "not implemented"},
}

func TestNotificationRules(t *testing.T) {
	for _, c := range notificationCases {
		_, err := notificationOf(c.rules)
		if c.refusal == "" {
			require.NoError(t, err, c.rules)
		} else {
			require.ErrorContains(t, err, c.refusal, c.rules)
		}
	}
	_, err := notificationOf(strings.Repeat(queueRule(minioQueue, "e"), notificationRulesMax+1))
	require.ErrorContains(t, err, "at most 100 rules")
}

func TestNotificationFilters(t *testing.T) {
	for _, c := range []struct{ arn, prefix, suffix, yes, no string }{
		{awsQueue, "a/", ".jpg", "a/b.jpg", "a/b.JPG"},
		{awsQueue, "a+b%3D", "", "a b=c", "a b"},
		{awsQueue, "a+b", "", "a+b", "ab"},
		{awsQueue, "*", "", "*a", "a"},
		{minioQueue, "a+b", "", "a+b", "a b"},
		{minioQueue, "u/*/in/", "*.jpg", "u/1/in/a.jpg", "u/1/out/a.jpg"},
		{minioQueue, "", "-v*.zip", "a-v1.zip", "a.zip"},
	} {
		d, err := notificationOf(queueRule(c.arn, "e", "prefix", c.prefix, "suffix", c.suffix))
		require.NoError(t, err)
		r := d.(*Notification).Rules[0]
		require.True(t, r.MatchesKey(c.yes), "%+v", c)
		require.False(t, r.MatchesKey(c.no), "%+v", c)
	}
}

// FuzzNotification checks that an accepted configuration survives encoding and parsing unchanged.
func FuzzNotification(f *testing.F) {
	for _, c := range notificationCases {
		f.Add(c.rules)
	}
	for _, text := range []string{"&#13;", " a&#13;\t\n", "&#1;", "\x01", "&#xFFFE;", "&#xD800;", "\uFFFD", "]]&gt;"} {
		f.Add(queueRule(awsQueue+text, text, "prefix", text))
	}
	f.Fuzz(func(t *testing.T, rules string) {
		d, err := notificationOf(rules)
		if err != nil || d == nil {
			return
		}
		again, err := parseNotification(d.AppendXML(nil))
		require.NoError(t, err)
		require.Equal(t, d, again)
	})
}
