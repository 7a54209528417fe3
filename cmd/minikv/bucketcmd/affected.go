package bucketcmd

import (
	"context"
	"fmt"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/iceberg"
)

// examinedMax limits the entries that are listed for a warning, so that it comes promptly.
const examinedMax = 20000

// affected counts the existing objects or versions that an expiry applies to.
type affected struct {
	all, due int
	tables   bool // some of the objects belong to the Iceberg catalog
	more     bool // the listing was cut short
}

// warning describes the existing data that e would delete, or returns "" if there is none.
func (e Expiry) warning(ctx context.Context, b *s3client.Bucket) (string, error) {
	what := fmt.Sprintf("The expiry also deletes the existing %s in %s/%s", e.subject(), b.Name, e.Prefix)
	n, err := e.count(ctx, b)
	figures := fmt.Sprintf("%d, of which %d are already older than %dd.", n.all, n.due, e.Days)
	switch {
	case s3client.Code(err) == "AccessDenied":
		return what + ", which you may not list.", nil
	case err != nil:
		return "", err
	case n.more:
		figures = fmt.Sprintf("at least %d, of which at least %d are already older than %dd.", n.all, n.due, e.Days)
	case n.all == 0:
		return "", nil
	}
	if n.tables {
		figures += " This destroys the Iceberg tables among them; minikv table ls lists those."
	}
	return what + ": " + figures, nil
}

func (e Expiry) count(ctx context.Context, b *s3client.Bucket) (n affected, _ error) {
	list := b.List
	if e.Noncurrent {
		list = b.Versions
	}
	listing := list(s3client.ListOptions{Prefix: e.Prefix})
	limit := time.Now().AddDate(0, 0, -e.Days)
	var newer s3client.Entry
	for examined := 0; examined < examinedMax; {
		page, err := listing.Next(ctx)
		if err != nil {
			return n, err
		}
		for _, entry := range page {
			if !e.Noncurrent {
				n.add(entry.Modified, limit)
				n.tables = n.tables || isOfCatalog(entry.Key)
			} else if !entry.Latest && !entry.Marker {
				n.add(newer.Modified, limit) // A version ages from the time of its replacement.
			}
			newer = entry
		}
		if !listing.More() {
			return n, nil
		}
		examined += len(page)
	}
	n.more = true
	return n, nil
}

func (n *affected) add(since, limit time.Time) {
	n.all++
	if since.Before(limit) {
		n.due++
	}
}

func isOfCatalog(key string) bool {
	_, isEntry := iceberg.ParseEntryKey(key)
	_, isMetadata := iceberg.MetadataNumber(key)
	return isEntry || isMetadata
}
