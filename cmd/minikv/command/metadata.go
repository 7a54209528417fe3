package command

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"minikv/coordinator/meta"
	"minikv/internal/node/inspect"
)

// metadataCommand holds the flags of the subcommands of minikv metadata.
type metadataCommand struct {
	*env
	view        inspect.View
	table       string
	from, to    uint64
	commonIndex bool
}

func newMetadata(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "metadata", Short: "Inspect the metadata of a stopped node or a backup",
		Long: "These commands read the data directory of a stopped node, a coordinator's directory, or a file from minikv backup. " +
			"They change none of its files, and work on a copy in $TMPDIR. Secrets and object data are hidden by default; " +
			"names, object keys and ETags are not. Tables and fields can change between releases.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	m := &metadataCommand{env: e}
	rows := &cobra.Command{
		Use: "rows PATH", Short: "Print the rows of the metadata", Args: oneArg("directory or backup"), RunE: m.withSources(m.rows),
		Long: "Print the table, key and value of each row of a stopped node or a metadata backup. " +
			"The rows of a node include all entries of its Raft log, even those that are not committed.\n\n" +
			"Tables: " + metadataTableNames() + ".",
		Example: "  minikv metadata rows ./data --table buckets",
	}
	log := &cobra.Command{
		Use: "log DIR", Short: "Print the entries of the Raft log", Args: oneArg("directory"), RunE: m.withSources(m.log),
		Long:    "Print the entries that the Raft log of a stopped node still has, with their commands. The last ones may not be committed.",
		Example: "  minikv metadata log ./data --from 100 --to 120",
	}
	log.Flags().Uint64Var(&m.from, "from", 0, "begin at the entry with this `index`")
	log.Flags().Uint64Var(&m.to, "to", 0, "end with the entry with this `index`")
	diff := &cobra.Command{
		Use: "diff PATH1 PATH2", Short: "Print the rows that differ between two copies",
		Args: twoArgs("two directories or backups"), RunE: m.withSources(m.diff),
		Long: "Compare two stopped nodes or metadata backups, including their hidden fields. " +
			"Rows of PATH1 are marked with -, and rows of PATH2 with +. The exit code is 8 if rows differ.",
		Example: "  minikv metadata diff --common-index good.backup ./data",
	}
	diff.Flags().BoolVar(&m.commonIndex, "common-index", false, "first bring the earlier side up to date with the log of the later one")
	for _, sub := range []*cobra.Command{rows, diff} {
		sub.Flags().StringVar(&m.table, "table", "", "read only the table with this `name`")
	}
	for _, sub := range []*cobra.Command{rows, log, diff} {
		sub.Flags().BoolVar(&m.view.ShowSecrets, "show-secrets", false, "also print secrets, documents and object data")
		sub.Flags().BoolVar(&e.json, "json", false, "print JSON, one object per line")
		c.AddCommand(sub)
	}
	return c
}

func metadataTableNames() string {
	return strings.Join(slices.Sorted(maps.Keys(meta.TablePrefixes())), ", ")
}

func (m *metadataCommand) resolveFlags() error {
	m.view.Table = meta.TablePrefixes()[m.table]
	if m.table != "" && m.view.Table == nil {
		return usagef("there is no table %q; allowed: %s", m.table, metadataTableNames())
	}
	m.to = cmp.Or(m.to, math.MaxUint64)
	if m.from > m.to {
		return usagef("--from %d is after --to %d", m.from, m.to)
	}
	return nil
}

// withSources returns a command's function, which opens each argument and passes them all to run.
func (m *metadataCommand) withSources(run func(context.Context, []*inspect.Source) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, paths []string) (err error) {
		if err := m.resolveFlags(); err != nil {
			return err
		}
		// A closed pipe or terminal must not end the process before it has removed its copies.
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGHUP)
		defer stop()
		// The writer does not watch SIGPIPE, so that a closed pipe always shows as EPIPE.
		m.out = interruptibleWriter{ctx, m.out}
		ctx, stopPipe := signal.NotifyContext(ctx, syscall.SIGPIPE)
		defer stopPipe()
		sources := make([]*inspect.Source, len(paths))
		for i, path := range paths {
			if sources[i], err = inspect.Open(path); err != nil {
				return err
			}
			defer func() { err = cmp.Or(err, sources[i].Close()) }()
			for _, finding := range sources[i].Loss.Damage {
				fmt.Fprintf(m.err, "damaged: %s\n", finding)
			}
		}
		return run(ctx, sources)
	}
}

// interruptibleWriter stops waiting for a write when ctx ends. A write to a full pipe, such as that
// of a pager, cannot be canceled, so it is left to end with the process.
type interruptibleWriter struct {
	ctx context.Context
	to  io.Writer
}

func (w interruptibleWriter) Write(p []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	data := bytes.Clone(p) // an abandoned write outlasts this call
	var written int
	done := make(chan error, 1)
	go func() {
		n, err := w.to.Write(data)
		written = n
		done <- err
	}()
	select {
	case err := <-done:
		return written, err
	case <-w.ctx.Done():
		return 0, w.ctx.Err()
	}
}

func (m *metadataCommand) print(item fmt.Stringer) error {
	if m.json {
		return printJSON(m.out, item)
	}
	_, err := fmt.Fprintln(m.out, item)
	return err
}

func (m *metadataCommand) load(ctx context.Context, sources []*inspect.Source) error {
	for _, s := range sources {
		if err := s.Load(ctx); err != nil {
			return err
		}
		fmt.Fprintf(m.err, "%s is at entry %d of term %d.\n", s.Path, s.Index, s.Term)
	}
	return nil
}

func (m *metadataCommand) rows(ctx context.Context, sources []*inspect.Source) error {
	if err := m.load(ctx, sources); err != nil {
		return err
	}
	if err := sources[0].Rows(ctx, m.view, m.print); err != nil {
		return unlessPipeClosed(err)
	}
	return sources[0].CheckComplete()
}

func (m *metadataCommand) log(ctx context.Context, sources []*inspect.Source) error {
	if err := sources[0].Log(ctx, m.view.Printer, m.from, m.to, m.print); err != nil {
		return unlessPipeClosed(err)
	}
	return sources[0].CheckComplete()
}

// unlessPipeClosed drops the error that follows when a reader such as head has seen enough.
func unlessPipeClosed(err error) error {
	if errors.Is(err, syscall.EPIPE) {
		return nil
	}
	return err
}

func (m *metadataCommand) diff(ctx context.Context, sources []*inspect.Source) error {
	if err := m.load(ctx, sources); err != nil {
		return err
	}
	first, second := sources[0], sources[1]
	if m.commonIndex {
		if err := inspect.Align(first, second); err != nil {
			return fmt.Errorf("cannot reach a common index: %w; compare without --common-index", err)
		}
		fmt.Fprintf(m.err, "Both are compared at entry %d.\n", first.Index)
	}
	if first.Index != second.Index {
		fmt.Fprintln(m.err, "The two are at different indexes, so later writes appear as differences; see --common-index.")
	} else if first.Term != second.Term {
		fmt.Fprintln(m.err, "The two are at different terms, so they have applied different entries.")
	}
	count, err := inspect.Diff(ctx, first, second, m.view, m.print)
	if err != nil {
		return err
	}
	for _, s := range sources {
		if err := s.CheckComplete(); err != nil {
			return err
		}
	}
	if count > 0 {
		return incompleteError(fmt.Sprintf("rows that differ: %d", count))
	}
	fmt.Fprintln(m.err, "No rows differ.")
	return nil
}
