package volume_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"minikv/volume"
	"minikv/volume/store"
)

// This example uses a volume as a library: it prepares and commits a blob, reads a range of it, and
// deletes it. It imports only packages that other modules may import.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "volume")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	// By default, writes are refused when less than 1 GiB or 3 % of the disk is free, and 256 MiB are
	// reserved for deletes on a full disk. Negative values disable both.
	v, err := volume.Open(dir, volume.Config{Store: store.Options{Reserve: -1, Ballast: -1, Logf: log.Printf}})
	if err != nil {
		log.Fatal(err)
	}

	id := volume.BlobID{1, 2, 3}
	durable, err := v.Prepare(ctx, id, volume.Epochs{}, [][]byte{[]byte("hello, "), []byte("volume")})
	fmt.Println(durable, err)
	fmt.Println(v.Commit(ctx, id))

	b := make([]byte, 6)
	n, err := v.ReadAt(ctx, id, b, 7)
	fmt.Println(string(b[:n]), err)

	fmt.Println(v.Delete(ctx, id))
	_, err = v.Stat(id)
	fmt.Println(volume.KindOf(err) == volume.BlobMissing, err)
	fmt.Println(v.Close())
	// Output:
	// true <nil>
	// <nil>
	// volume <nil>
	// <nil>
	// true store.Stat: blob missing: blob 01020300000000000000000000000000 is not on this volume
	// <nil>
}
