package store

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestTimedWorkRunsAfterLoneWriter checks that the log writes its mark record, flushes hints and
// syncs on time after a lone writer, which commits without the committer goroutine.
func TestTimedWorkRunsAfterLoneWriter(t *testing.T) {
	for _, x := range []struct {
		name string
		set  func(o *Options)
		do   func(t *testing.T, st *Store)
		want func(now, before Stats) bool
	}{
		{"certify", func(o *Options) { o.Certify = time.Second }, func(t *testing.T, st *Store) {
			for n := range 10 { // the log must write no mark record while it is busy
				put(t, st, n, 100)
				time.Sleep(400 * time.Millisecond)
			}
			if s := st.Stats(); s.Syncs != s.Groups {
				t.Fatalf("%+v", s)
			}
		}, func(now, before Stats) bool { return now.Syncs == before.Syncs+1 && now.Groups == before.Groups }},
		{"hints", func(o *Options) { o.LazyFlush = 50 * time.Millisecond }, func(t *testing.T, st *Store) {
			put(t, st, 1, 100)
			must(t, st.Commit(ctx, testID(1)))
		}, func(now, before Stats) bool { return now.Groups == before.Groups+1 && now.Syncs == before.Syncs }},
		{"interval", func(o *Options) { o.Fsync, o.FsyncInterval = Interval, 100*time.Millisecond }, func(t *testing.T, st *Store) {
			for n := range 2 { // the first prepare syncs, because there was no recent sync
				durable, err := st.Prepare(ctx, testID(n), object.Epochs{Cluster: 1}, nil)
				must(t, err)
				if durable != (n == 0) {
					t.Fatalf("blob %d: durable %v", n, durable)
				}
			}
		}, func(now, before Stats) bool { return now.Syncs > before.Syncs && now.Groups == before.Groups }},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := tinyOptions(vfs.NewMem())
				x.set(&o)
				st, err := Open("/v", o)
				must(t, err)
				x.do(t, st)
				before := st.Stats()
				time.Sleep(time.Minute)
				if now := st.Stats(); !x.want(now, before) {
					t.Fatalf("before %+v\nnow %+v", before, now)
				}
				must(t, st.Close())
			})
		})
	}
}

// TestLoneAndManyWriters alternates between lone and concurrent writers, and checks that every
// acknowledged blob survives a crash.
func TestLoneAndManyWriters(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	n := 0
	for round := range 60 {
		var wg sync.WaitGroup
		for range 1 + round%7 {
			first := n
			n += 3
			wg.Go(func() {
				for i := range 1 + round%3 {
					put(t, st, first+i, 50+round)
				}
			})
		}
		wg.Wait()
	}
	again, err := Open("/v", tinyOptions(mem.CrashClone(vfs.Survival{})))
	must(t, err)
	if got := int64(len(mustList(t)(again.List(object.BlobID{}, 1<<20)))); got != st.Stats().Prepares {
		t.Fatalf("%d blobs survive of %d", got, st.Stats().Prepares)
	}
	must(t, again.Close())
	must(t, st.Close())
}

// TestPutAllocatesLittle checks that a prepare allocates at most twice on average.
func TestPutAllocatesLittle(t *testing.T) {
	st, err := Open(t.TempDir(), Options{Reserve: -1, Ballast: -1, ScrubRate: -1, Fsync: Never, OverlayMax: 1 << 20})
	must(t, err)
	data := [][]byte{make([]byte, 100)}
	n := uint64(0)
	one := func() {
		n++
		_, err := st.Prepare(ctx, benchID(n), object.Epochs{Cluster: 1}, data)
		must(t, err)
	}
	for range 2000 {
		one()
	}
	if got := testing.AllocsPerRun(2000, one); got > 2 {
		t.Fatalf("%v allocations", got)
	}
	must(t, st.Close())
}

// TestShortSegmentsAreFilled checks that concurrent large blobs do not leave the end of a short
// segment, as on a small disk, unused because their group does not fit there.
func TestShortSegmentsAreFilled(t *testing.T) {
	st, err := Open(t.TempDir(), Options{LargeSegment: 12 * mib, Reserve: -1, Ballast: -1, noSpares: true})
	must(t, err)
	defer st.Close()
	const writers, each = 16, 4
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for n := range each {
				put(t, st, w*each+n, 1<<20)
			}
		})
	}
	wg.Wait()
	if names := segments(t, st.o.FS, st.dir); len(names) > 6 {
		t.Fatalf("64 blobs, of which 11 fit in a segment, take the segments %v", names)
	}
}
