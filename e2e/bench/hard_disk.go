package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/throttle"
)

// diskLayout is a row of -hard-disk: a store on one or more model disks.
type diskLayout struct {
	name         string
	disks, nodes int // disks is 0 for one in each node
	flags        []string
	hasPeers     bool
	aheadKiB     int // the kernel's read-ahead; 0 for usualAheadKiB
}

// fullSegments gives a volume the segments that it would have with some 40 GB of data.
const fullSegments = "--volume.reserve=1GiB"

var diskLayouts = []diskLayout{
	{name: "new", nodes: 1, hasPeers: true},
	{name: "one", nodes: 1, flags: []string{fullSegments}, hasPeers: true},
	{name: "read-ahead", nodes: 1, flags: []string{fullSegments}, hasPeers: true, aheadKiB: 4096},
	{name: "coded", nodes: 1, disks: 4, flags: []string{fullSegments, "--code=2+2"}, hasPeers: true},
	{name: "cluster", nodes: 3, flags: []string{fullSegments}},
}

const (
	largeObject   = 32 << 20
	smallObject   = 1 << 20
	diskClients   = 8
	usualAheadKiB = 128
)

// compareHardDisks counts the seeks and flushes of each layout and store.
func (o *options) compareHardDisks(ctx context.Context, own []spec) error {
	layouts, err := chooseDiskLayouts(o.rows)
	if err != nil {
		return err
	}
	if os.Getuid() != 0 {
		return errors.New("-hard-disk needs root, to mount its disks")
	}
	specs, err := o.withPeers(own)
	if err != nil {
		return err
	}
	o.printSetup(ctx, specs)
	printHeader(os.Stdout, "A model of a hard disk", "Layout", "Store", "Work", "MiB/s", "Seeks", "Flushes", "KiB read")
	for _, layout := range layouts {
		for _, of := range specs {
			if of.peer != nil && !layout.hasPeers {
				continue
			}
			if err := o.measureHardDisks(ctx, layout, of); err != nil {
				return fmt.Errorf("%s, %s: %w", layout.name, of.name, err)
			}
		}
	}
	fmt.Println("\nThe rate is that of the busiest disk's time. The counts are those of all disks, for one request.")
	return nil
}

func chooseDiskLayouts(names string) (layouts []diskLayout, err error) {
	if names == "" {
		return diskLayouts, nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(diskLayouts, func(l diskLayout) bool { return l.name == name })
		if i < 0 {
			return nil, fmt.Errorf("-rows: %q is not allowed with -hard-disk; allowed: new, one, read-ahead, coded, cluster", name)
		}
		layouts = append(layouts, diskLayouts[i])
	}
	return layouts, nil
}

// diskRun is one store on its model disks.
type diskRun struct {
	store
	layout diskLayout
	models []*modelDisk
	data   []byte
}

func (o *options) measureHardDisks(ctx context.Context, layout diskLayout, of spec) (err error) {
	dir, err := os.MkdirTemp(o.dir, layout.name)
	if err != nil {
		return err
	}
	of.disks = layout.disks
	if of.peer == nil {
		of.flags = slices.Concat(layout.flags, of.flags)
	}
	r := &diskRun{store: store{spec: of, dir: dir}, layout: layout, data: randomBytes(largeObject)}
	defer func() {
		r.stop(os.Kill)
		for _, d := range r.models {
			err = errors.Join(err, d.remove())
		}
	}()
	for _, path := range r.dataPaths() {
		d := new(modelDisk)
		r.models = append(r.models, d)
		if err := d.mount(path, dir, cmp.Or(layout.aheadKiB, usualAheadKiB)); err != nil {
			return err
		}
	}
	if err := r.start(ctx, layout.nodes); err != nil {
		return err
	}
	return r.measure(ctx)
}

func (r *diskRun) dataPaths() (paths []string) {
	for disk := range r.layout.disks {
		paths = append(paths, r.diskPath(disk+1))
	}
	switch {
	case paths != nil:
		return paths
	case r.peer != nil:
		return []string{filepath.Join(r.dir, "data")}
	}
	for node := range r.layout.nodes {
		paths = append(paths, filepath.Join(r.dir, fmt.Sprint("n", node+1)))
	}
	return paths
}

// diskWork is a number of requests, each for another key, that some clients share.
type diskWork struct {
	method, prefix    string
	size              int // of the body or range
	requests, clients int
	partial           bool // a GET of a range in the middle of a large object
}

func (r *diskRun) measure(ctx context.Context) error {
	large := diskWork{method: http.MethodPut, prefix: "large", size: largeObject, requests: diskClients, clients: diskClients}
	if r.layout.name == "new" {
		return r.report(ctx, large)
	}
	fill, small := large, large
	fill.prefix = "fill" // groups of writes grow with a volume's data
	small.prefix, small.size, small.requests = "small", smallObject, 4*diskClients
	if err := errors.Join(r.do(ctx, fill), r.do(ctx, small)); err != nil {
		return err
	}
	if err := r.report(ctx, large); err != nil {
		return err
	}
	if err := throttle.Sleep(ctx, settleTime); err != nil {
		return err
	}
	large.method, small.method = http.MethodGet, http.MethodGet
	lone, ranges := large, large
	lone.requests, lone.clients = 2, 1
	ranges.size, ranges.partial = 16<<10, true
	for _, w := range []diskWork{large, lone, small, ranges} {
		if err := r.report(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

// report does the work with empty caches, and prints its row.
func (r *diskRun) report(ctx context.Context, w diskWork) error {
	var before []diskCounts
	for _, d := range r.models {
		if _, err := runTool("sync", "--file-system", d.dir); err != nil {
			return err
		}
		if err := d.evict(); err != nil {
			return err
		}
		before = append(before, d.snapshot())
	}
	if err := r.do(ctx, w); err != nil {
		return err
	}
	var busiest time.Duration
	var seeks, flushes, read int64
	for i, d := range r.models {
		c := d.snapshot().since(before[i])
		busiest = max(busiest, c.busy)
		seeks += c.seeks
		flushes += c.flushes
		read += c.readBytes >> 10
	}
	each := func(n int64) string { return formatNumber(float64(n) / float64(w.requests)) }
	rate := float64(w.requests) * float64(w.size) / (1 << 20) / busiest.Seconds()
	title := fmt.Sprintf("%s of %d KiB, clients: %d", w.method, w.size>>10, w.clients)
	printRow(os.Stdout, r.layout.name, r.name, title, formatNumber(rate), each(seeks), each(flushes), each(read))
	return nil
}

func (r *diskRun) do(ctx context.Context, w diskWork) error {
	clients, ctx := errgroup.WithContext(ctx)
	clients.SetLimit(w.clients)
	for i := range w.requests {
		n := i * 13 % w.requests // not in the order of the writes
		clients.Go(func() error { return r.request(ctx, w, fmt.Sprint(r.s3[i%len(r.s3)], "/minikv/", w.prefix, n)) })
	}
	return clients.Wait()
}

func (r *diskRun) request(ctx context.Context, w diskWork, url string) error {
	want, header := r.data[:w.size], http.Header{}
	if w.method == http.MethodPut {
		return sendSigned(ctx, http.DefaultClient, signedRequest{method: w.method, url: url, body: bytes.NewReader(want), length: w.size}, io.Discard)
	}
	if w.partial {
		const off = largeObject/2 + 300<<10
		want = r.data[off:][:w.size]
		header.Set("Range", fmt.Sprintf("bytes=%d-%d", off, off+w.size-1))
	}
	got := bytes.NewBuffer(make([]byte, 0, w.size+bytes.MinRead))
	if err := sendSigned(ctx, http.DefaultClient, signedRequest{method: w.method, url: url, header: header}, got); err != nil {
		return err
	}
	if !bytes.Equal(got.Bytes(), want) {
		return fmt.Errorf("%s returns wrong bytes", url)
	}
	return nil
}
