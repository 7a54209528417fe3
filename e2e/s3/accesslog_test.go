//go:build !e2e

package s3

import (
	"encoding/xml"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/server/accesslog"
)

// logLine is the regular expression that AWS documents for parsing server access logs with Athena.
// Source:
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/using-s3-access-logs-to-identify-requests.html
var logLine = regexp.MustCompile(`^([^ ]*) ([^ ]*) \[(.*?)\] ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ("[^"]*"|-) (-|[0-9]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ("[^"]*"|-) ([^ ]*)(?: ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*))?.*$`)

// loggedLines waits until the log objects under prefix contain at least n lines, and returns the
// fields of each line.
func loggedLines(x *inproc.Sender, who inproc.Caller, bucket, prefix string, n int) (lines [][]string) {
	x.T.Helper()
	require.Eventually(x.T, func() bool {
		lines = nil
		_, body := x.Do(x.URL, who, "GET", "/"+bucket+"?list-type=2&prefix="+prefix, "")
		var list struct{ Contents []struct{ Key string } }
		require.NoError(x.T, xml.Unmarshal(body, &list))
		for _, o := range list.Contents {
			_, text := x.Do(x.URL, who, "GET", "/"+bucket+"/"+o.Key, "")
			require.True(x.T, strings.HasSuffix(string(text), "\n"))
			for line := range strings.Lines(string(text)) {
				fields := logLine.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
				require.NotNil(x.T, fields, line)
				lines = append(lines, fields[1:])
			}
		}
		return len(lines) >= n
	}, time.Minute, 20*time.Millisecond)
	return lines
}

func startLogging(t *testing.T, change ...func(*gateway.Options)) (*inproc.Sender, *accesslog.Log) {
	p := inproc.Start(t, append(change, func(c *gateway.Options) { c.LogInterval = 20 * time.Millisecond })...)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	return x, p.Gateway.AccessLogs
}

func loggingTo(bucket, more string) string {
	return "<BucketLoggingStatus><LoggingEnabled><TargetBucket>" + bucket + "</TargetBucket><TargetPrefix>log/</TargetPrefix>" + more + "</LoggingEnabled></BucketLoggingStatus>"
}

// TestAccessLogs checks that requests are logged to the target bucket whose policy allows log
// delivery, and that a client cannot inject fields or lines into the log.
func TestAccessLogs(t *testing.T) {
	x, _ := startLogging(t)
	owner, other, anonymous := inproc.Callers[0], inproc.Callers[1], inproc.Callers[2]
	put := func(to string) string { return x.Send(x.URL, owner, "PUT", "/bkt?logging", loggingTo(to, "")) }
	require.Equal(t, "400 InvalidTargetBucketForLogging", put("none"))
	require.Equal(t, "200", x.Send(x.URL, other, "PUT", "/theirs", "", "x-amz-acl", "log-delivery-write"))
	require.Equal(t, "400 InvalidTargetBucketForLogging", put("theirs"))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/logs", ""))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/logs?requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>"))
	require.Equal(t, "400 InvalidArgument", put("logs"))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/logs?requestPayment", inproc.S3Bodies["PutBucketRequestPayment"]))
	require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/logs?policy", `{"Version":"2012-10-17","Statement":{"Effect":"Allow",
		"Principal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::logs/log/*",
		"Condition":{"ArnLike":{"aws:SourceArn":"arn:aws:s3:::bkt"},"StringEquals":{"aws:SourceAccount":"222222222222"}}}}`))
	require.Equal(t, "200", put("logs"))
	simple := "<TargetObjectKeyFormat><SimplePrefix/></TargetObjectKeyFormat>"
	partitioned := "<TargetObjectKeyFormat><PartitionedPrefix><PartitionDateSource>EventTime</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>"
	require.Equal(t, "400 MalformedXML", x.Send(x.URL, owner, "PUT", "/bkt?logging", loggingTo("logs", strings.Replace(partitioned, "</T", "<SimplePrefix/></T", 1))))
	// Terraform polls the logging configuration until it equals the one that it sent.
	for _, format := range []string{partitioned, simple, ""} {
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?logging", loggingTo("logs", format)))
		_, now := x.Do(x.URL, owner, "GET", "/bkt?logging", "")
		require.Contains(t, string(now), "<LoggingEnabled><TargetBucket>logs</TargetBucket><TargetPrefix>log/</TargetPrefix>"+format+"</LoggingEnabled>")
	}

	evil := `a" 200 - "x\`
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/a%20b%22%0A%C3%BC", "four", "Referer", "http://x/?X-Amz-Signature=secret&a= "+evil, "User-Agent", evil))
	require.Equal(t, inproc.Denied, x.Send(x.URL, anonymous, "GET", "/bkt/k?X-Amz-Nothing=%22", ""))
	require.Equal(t, "403 SignatureDoesNotMatch", x.Send(x.URL, inproc.Caller{Name: "", Key: owner.Key, Secret: "wrong"}, "GET", "/bkt/k", ""))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/k"))
	x.SendOperation(inproc.FindOperation("DeleteObjects"), owner)
	for _, r := range [][]string{{"GET", "/bkt?publicAccessBlock"}, {"GET", "/bkt?object-lock"}, {"GET", "/bkt?intelligent-tiering"}, {"GET", "/bkt/copy?attributes"},
		{"OPTIONS", "/bkt/k", "Origin", "http://x", "Access-Control-Request-Method", "GET"}} {
		x.Send(x.URL, owner, r[0], r[1], "", r[2:]...)
	}
	byOperation := map[string][]string{}
	require.Eventually(t, func() bool {
		for _, f := range loggedLines(x, owner, "logs", "log/", 1) {
			require.Equal(t, []string{"other-id", "bkt"}, f[:2])
			byOperation[f[6]+f[9]] = f
		}
		return !slices.ContainsFunc([]string{"REST.GET.LOGGING_STATUS200", "REST.PUT.OBJECT200", "REST.GET.OBJECT403", "REST.COPY.OBJECT200",
			"REST.COPY.OBJECT_GET200", "REST.POST.MULTI_OBJECT_DELETE200", "BATCH.DELETE.OBJECT204",
			"REST.GET.PUBLIC_ACCESS_BLOCK404", "REST.GET.OBJECT_LOCK_CONFIGURATION404", "REST.GET.INTELLIGENT_TIERING200", "REST.GET.OBJECT_ATTRIBUTES400",
			"REST.OPTIONS.PREFLIGHT403"}, func(name string) bool { return byOperation[name] == nil })
	}, time.Minute, 20*time.Millisecond, "%v", byOperation)
	require.Equal(t, "k", byOperation["BATCH.DELETE.OBJECT204"][7])
	made := byOperation["REST.PUT.OBJECT200"]
	require.Equal(t, "a%2520b%2522%250A%25C3%25BC", made[7])
	require.Equal(t, "other-id", made[4])
	require.Equal(t, "4", made[12], "size")
	require.Equal(t, `"http://x/?X-Amz-Signature=-&a=%20a%22%20200%20-%20%22x%5C"`, made[15])
	require.Equal(t, `"a%22 200 - %22x%5C"`, made[16])
	require.Equal(t, []string{"SigV4", "-", "AuthHeader"}, made[19:22])
	require.Contains(t, []string{"AccessDenied", "SignatureDoesNotMatch"}, byOperation["REST.GET.OBJECT403"][10])
	require.Equal(t, "-", byOperation["REST.GET.OBJECT403"][4])

	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?logging", inproc.S3Bodies["PutBucketLogging"]))
	_, now := x.Do(x.URL, owner, "GET", "/bkt?logging", "")
	require.NotContains(t, string(now), "LoggingEnabled")
}

// TestBucketCanLogToItself checks that a bucket can be its own logging target, and that the
// delivery of log objects is not logged.
func TestBucketCanLogToItself(t *testing.T) {
	avoidMidnight(t)
	x, logs := startLogging(t)
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?acl", "", "x-amz-acl", "log-delivery-write"))
	folders := "<TargetObjectKeyFormat><PartitionedPrefix><PartitionDateSource>EventTime</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>"
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?logging", loggingTo("bkt", folders)))
	day := time.Now().UTC().Format("2006/01/02")
	for _, f := range loggedLines(x, owner, "bkt", "log/222222222222/us-east-1/bkt/"+day+"/", 3) {
		require.NotContains(t, f[6], "PUT.OBJECT")
	}
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?acl", "", "x-amz-acl", "private"))
	require.Eventually(t, func() bool { return logs.Samples()[1].Value > 0 }, time.Minute, 10*time.Millisecond, "lines that are refused are counted")
}

// TestRESTAccessLogHasVersionID checks that the access log line of a REST PUT has the ID of the
// version that it wrote.
func TestRESTAccessLogHasVersionID(t *testing.T) {
	x, _ := startLogging(t)
	x.ServeREST()
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/logs", "", "x-amz-acl", "log-delivery-write"))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?versioning", versionsOn))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?logging", loggingTo("logs", "")))
	r, _ := x.Do(x.REST, owner, "PUT", "/v", "x")
	versions := map[string]string{}
	require.Eventually(t, func() bool {
		// The first line may be about the setup of the bucket, so poll until the PUT appears.
		for _, f := range loggedLines(x, owner, "logs", "log/", 1) {
			versions[f[7]] = f[17]
		}
		return versions["v"] != ""
	}, time.Minute, 20*time.Millisecond)
	require.Equal(t, r.Header.Get("x-amz-version-id"), versions["v"])
}

func TestRESTAccessLogNamesTheKeysOfBatchesAndValues(t *testing.T) {
	x, _ := startLogging(t)
	x.ServeREST()
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/logs", "", "x-amz-acl", "log-delivery-write"))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?logging", loggingTo("logs", "")))
	batch := `[{"op":"put","key":"a","value":"x"},{"op":"move","from":"a","key":"b"},{"op":"get","key":"c"}]`
	require.Equal(t, "200", x.Send(x.REST, owner, "POST", "/batch", batch))
	require.Equal(t, "200", x.Send(x.REST, owner, "GET", "/range?prefix=b&include_values=true", ""))
	want := []string{"BATCH.DELETE.OBJECT a", "BATCH.GET.OBJECT b", "BATCH.GET.OBJECT c", "BATCH.PUT.OBJECT a", "BATCH.PUT.OBJECT b"}
	require.Eventually(t, func() bool {
		var got []string
		for _, f := range loggedLines(x, owner, "logs", "log/", 1) {
			if strings.HasPrefix(f[6], "BATCH.") {
				got = append(got, f[6]+" "+f[7])
			}
		}
		slices.Sort(got)
		return slices.Equal(want, got)
	}, time.Minute, 20*time.Millisecond)
}

// TestRequesterPays checks that other accounts must send x-amz-request-payer to a Requester Pays
// bucket, and that anonymous requests are refused even with that header.
func TestRequesterPays(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	owner, other, anonymous := inproc.Callers[0], inproc.Callers[1], inproc.Callers[2]
	require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::bkt","arn:aws:s3:::bkt/*"]}}`))
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt?requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>"))
	_, now := x.Do(x.URL, owner, "GET", "/bkt?requestPayment", "")
	require.Contains(t, string(now), "<Payer>Requester</Payer>")
	require.Equal(t, "200", x.Send(x.URL, other, "PUT", "/own", ""))
	for _, r := range [][]string{{"GET", "/bkt/k"}, {"HEAD", "/bkt/k"}, {"GET", "/bkt?list-type=2"}, {"PUT", "/bkt/new"}, {"GET", "/bkt/k?tagging"},
		{"PUT", "/own/copy", "x-amz-copy-source", "/bkt/k"}} {
		pays := append(r[2:len(r):len(r)], "x-amz-request-payer", "requester")
		require.Equal(t, inproc.Denied, x.Send(x.URL, other, r[0], r[1], "", r[2:]...), r)
		require.Equal(t, inproc.Denied, x.Send(x.URL, anonymous, r[0], r[1], "", pays...), r)
		_, why := x.Do(x.URL, other, r[0], r[1], "", r[2:]...)
		if r[0] != "HEAD" {
			require.Contains(t, string(why), "include x-amz-request-payer", r)
		}
		a, _ := x.Do(x.URL, other, r[0], r[1], "", pays...)
		require.Equal(t, 200, a.StatusCode, r)
		require.Equal(t, "requester", a.Header.Get("x-amz-request-charged"), r)
	}
	a, _ := x.Do(x.URL, owner, "GET", "/bkt/k", "")
	require.Equal(t, 200, a.StatusCode)
	require.Empty(t, a.Header.Get("x-amz-request-charged"))
	form := inproc.FormOf(other)
	require.Equal(t, inproc.Denied, x.Send(x.URL, inproc.Caller{}, "POST", "/bkt", form, "Content-Type", "multipart/form-data; boundary=x"))
}
