package command

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
	"minikv/internal/object"
)

// keyValueHelp ends the help of put, get, delete, range and batch.
const keyValueHelp = "\n\nThis is a key-value command, and a key never names a bucket. Without --bucket, it uses the " +
	"REST API's bucket (the setting rest-bucket, minikv by default). For files and folders, use minikv ls, cp, cat and rm."

// keyConnection has the flags with which a key-value command finds its bucket.
type keyConnection struct {
	connection
	bucket string
}

func (k *keyConnection) add(c *cobra.Command, e *env) {
	k.connection.add(c, e)
	c.Flags().StringVar(&k.bucket, "bucket", "", "bucket of the keys (default: the REST API's bucket)")
}

func (k *keyConnection) open() (*client.Client, error) {
	cl, err := k.connection.open()
	if err != nil {
		return nil, err
	}
	return cl.With("bucket", k.bucket), nil
}

const (
	hintTimeout    = 2 * time.Second // a hint must not hold up its command
	hintLookupsMax = 5               // a batch can have many different first folders
)

// hintAtBucket tells a user at a terminal that a key which looks like BUCKET/KEY names no bucket,
// and that the command instead would. Scripts get no hint, and cause no request for one.
func (k *keyConnection) hintAtBucket(ctx context.Context, e *env, cl *client.Client, instead string, keys ...string) {
	if k.bucket != "" || !isTerminal(e.err) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()
	asked := map[string]bool{}
	for _, key := range keys {
		path, mistaken := object.CutScheme(key)
		name, _ := object.SplitPath(key)
		if _, err := object.ParseBucket(name); err == nil && !mistaken && !asked[name] && len(asked) < hintLookupsMax {
			asked[name], mistaken = true, bucketExists(ctx, cl, name)
		}
		if mistaken {
			fmt.Fprintf(e.err, "minikv: hint: %q is taken as a key in the REST API's bucket; for the bucket %s, use minikv %s %s\n",
				key, printable(name), instead, printable(object.Scheme+path))
			return
		}
	}
}

// bucketExists reports whether the caller is known to have access to a bucket.
func bucketExists(ctx context.Context, cl *client.Client, name string) bool {
	type page struct{ Buckets []identity.AccessibleBucket }
	a, err := callIAM[page](ctx, cl, "ListAccessibleBuckets", request{"Prefix": name, "MaxItems": 1})
	return err == nil && len(a.Buckets) > 0 && a.Buckets[0].Name == name
}

// hintAtFile tells a user at a terminal that a value which names a file is only text.
func (e *env) hintAtFile(value string) {
	if _, err := os.Stat(value); err == nil && isTerminal(e.err) {
		fmt.Fprintf(e.err, "minikv: hint: the value is the text %q; to upload a file, use --file\n", value)
	}
}
