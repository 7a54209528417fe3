package accesslog

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
)

// Limits on the refused deliveries that are remembered for minikv status. The server's log has all
// of them.
const (
	refusalsMax = 100
	refusalAge  = time.Hour // a refusal is kept for this long plus one delivery interval
)

// refusal records that the target bucket refused the latest delivery of a bucket's access log.
type refusal struct {
	text string
	at   time.Time
}

// report records the outcome of a delivery. It logs a failure, and remembers a permanent one for
// Refusals. A success clears the bucket's earlier refusal.
func (l *Log) report(b *batch, err error) {
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.refusals, b.bucket)
		return
	}
	fields := []zap.Field{zap.String("bucket", b.bucket), zap.String("to", b.to.Bucket), zap.Bool("again", retryable(err)), zap.Error(err)}
	if !retryable(err) {
		text := fmt.Sprintf("bucket %s refuses the access logs of bucket %s, so their lines are lost: %s", b.to.Bucket, b.bucket, errs.Message(err))
		if errs.Is(err, errs.AccessDenied) {
			const remedy = "both buckets need the same owner, and the target's policy must allow s3:PutObject for logging.s3.amazonaws.com"
			text, fields = text+"; "+remedy, append(fields, zap.String("remedy", remedy))
		}
		l.rememberRefusal(b.bucket, text)
	}
	l.cfg.Log.Warn("an access log was not delivered", fields...)
}

func (l *Log) rememberRefusal(bucket, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetOldRefusals()
	if _, known := l.refusals[bucket]; known || len(l.refusals) < refusalsMax {
		l.refusals[bucket] = refusal{text, time.Now()}
	}
}

func (l *Log) forgetOldRefusals() {
	maps.DeleteFunc(l.refusals, func(_ string, r refusal) bool { return time.Since(r.at) > refusalAge+l.cfg.Every })
}

// Refusals returns one message for each bucket whose latest access log delivery from this gateway
// was refused by the target bucket.
func (l *Log) Refusals() (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetOldRefusals()
	for _, bucket := range slices.Sorted(maps.Keys(l.refusals)) {
		lines = append(lines, l.refusals[bucket].text)
	}
	return lines
}
