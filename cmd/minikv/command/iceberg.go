package command

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/tablecmd"
	"minikv/internal/iceberg"
	"minikv/internal/object"
)

func newTable(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "table", Short: "List and roll back Iceberg tables",
		Long: "Work with the tables and views of the Iceberg catalog (minikv serve --iceberg). The commands include " +
			"nested namespaces. Slashes separate their levels, and the name of a single table or view.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(newTableLs(e), newTableRollback(e))
	return c
}

// tableScope is the argument BUCKET[/NAMESPACE[/TABLE]].
type tableScope struct {
	bucket string
	tablecmd.Scope
}

func (s *tableScope) addFlags(c *cobra.Command) {
	c.Flags().BoolVar(&s.IsTable, "table", false, "the argument names one table or view, even if a namespace has the same name")
}

func (s *tableScope) parse(c *cobra.Command, args []string) error {
	if err := argsOf(1, 1)(c, args); err != nil {
		return err
	}
	p, err := remotePath(args[0])
	if err != nil {
		return err
	}
	s.bucket = object.BucketOf(p.Bucket)
	if s.bucket != p.Bucket {
		return usagef("the alias %s cannot be a warehouse, because Iceberg's paths name the bucket; use %s", p.Bucket, s.bucket)
	}
	name := strings.TrimSuffix(p.Key, "/")
	if s.IsTable && !strings.Contains(name, "/") {
		return usagef("--table needs BUCKET/NAMESPACE/TABLE, not %q", args[0])
	}
	if p.Key == "" {
		return nil
	}
	// The name of a table does not count towards the length of its namespace.
	s.Path = strings.Split(name, "/")
	for _, level := range s.Path {
		if err := iceberg.CheckName(level); err != nil {
			return usagef("%q is not a namespace or a table: %w", p.Key, err)
		}
	}
	return nil
}

func newTableLs(e *env) *cobra.Command {
	var scope tableScope
	c := &cobra.Command{
		Use: "ls BUCKET[/NAMESPACE[/TABLE]]", Short: "List tables and views, and name the damaged ones", Args: scope.parse,
		Long: "List tables and views. The command exits with 8 and names each one whose entry or metadata file cannot " +
			"be read, whose current manifest list is missing, that has two names, or that a lifecycle rule will " +
			"destroy. It does not check manifests and data files. Notes name the table directories without an entry.",
		Example: "  minikv table ls lake\n  minikv table ls lake/sales/eu --json",
	}
	scope.addFlags(c)
	runStore(e, c, func(ctx context.Context, store *objectcmd.Store) error {
		all, findings, err := tablecmd.Warehouse{Bucket: store.Bucket(scope.bucket)}.List(ctx, scope.Scope)
		if err != nil {
			return err
		}
		if err := printTables(e, all); err != nil {
			return err
		}
		return reportFindings(e, findings, "some tables or namespaces have problems")
	})
	return c
}

func printTables(e *env, all []tablecmd.Table) error {
	if e.json {
		for _, t := range all {
			if err := printJSON(e.out, t); err != nil {
				return err
			}
		}
		return nil
	}
	var rows [][]string
	for _, t := range all {
		rows = append(rows, []string{printable(t.Name), string(t.Kind), fmt.Sprint(t.Snapshots), timeText(t.Changed), printable(t.Location)})
	}
	return table(e.out, "NAME TYPE SNAPSHOTS CHANGED LOCATION", rows)
}

// reportFindings prints the findings, and returns summary as an error if there are problems.
func reportFindings(e *env, f tablecmd.Findings, summary string) error {
	for _, note := range f.Notes {
		fmt.Fprintln(e.err, "minikv: note:", printable(note))
	}
	for _, p := range f.Problems {
		fmt.Fprintf(e.err, "minikv: %s: %s\n", printable(p.Name), printable(p.Err.Error()))
		if !e.json {
			continue
		}
		if err := printJSON(e.out, map[string]string{"name": p.Name, "error": p.Err.Error()}); err != nil {
			return err
		}
	}
	if len(f.Problems) > 0 {
		return leftOutError{summary}
	}
	return nil
}

// tableRollback is the command minikv table rollback.
type tableRollback struct {
	*env
	tableScope
	toText string
	to     time.Time
	yes    bool
}

func newTableRollback(e *env) *cobra.Command {
	r := &tableRollback{env: e}
	c := &cobra.Command{
		Use: "rollback BUCKET[/NAMESPACE[/TABLE]] --to TIME", Short: "Return tables and views to their state at a time",
		Long: "Give each table and view the metadata that it had at the beginning of that second. After minikv " +
			"replicate promote --consistent=false, pass the time that it prints. Nothing is deleted, so another rollback can revert this " +
			"one. Stop the writers first, because the tables change one by one.\n\n" +
			"Without --yes, the command prints a plan and changes nothing. Creations, drops and renames are not " +
			"reverted, and a table that changes while the command runs keeps that change. Tables that are skipped are " +
			"named, and the exit code is then 8. A dropped table is noticed only in a bucket with versioning.\n\n" + timeHelp,
		Example: "  minikv table rollback lake --to 2026-12-25T18:30:00Z\n  minikv table rollback lake/sales/orders --to 10m --yes",
		Args:    cobra.MatchAll(r.parse, r.parseTo),
	}
	c.Flags().StringVar(&r.toText, "to", "", "the `time` to return to")
	c.Flags().BoolVar(&r.yes, "yes", false, "carry out the plan")
	r.addFlags(c)
	runStore(e, c, r.run)
	return c
}

func (r *tableRollback) parseTo(*cobra.Command, []string) error {
	if r.toText == "" {
		return usagef("a rollback needs --to TIME")
	}
	to, err := r.timeFlag("to", r.toText)
	if err != nil {
		return err
	}
	r.to = to.Truncate(time.Second)
	if r.to.After(time.Now()) {
		return usagef("--to: %s is in the future; check the time zone", timeText(r.to))
	}
	if !r.to.Equal(to) {
		fmt.Fprintf(r.err, "minikv: %q is read as the beginning of its second: %s\n", r.toText, timeText(r.to))
	}
	return nil
}

func (r *tableRollback) run(ctx context.Context, store *objectcmd.Store) error {
	w := tablecmd.Warehouse{Bucket: store.Bucket(r.bucket)}
	steps, findings, err := w.Plan(ctx, r.Scope, r.to)
	if err != nil {
		return err
	}
	for _, step := range steps {
		if err := r.take(ctx, w, step); err != nil {
			findings.Problems = append(findings.Problems, tablecmd.Problem{Name: step.Name, Err: err})
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	switch {
	case r.json:
	case len(steps) == 0 && len(findings.Problems) == 0:
		fmt.Fprintln(r.out, "there is nothing to roll back")
	case len(steps) > 0 && !r.yes:
		fmt.Fprintln(r.out, "Nothing was changed. Add --yes to carry out this plan.")
	}
	return reportFindings(r.env, findings, "the rollback leaves out some tables or namespaces")
}

// take prints a step, after it has carried it out if --yes is set.
func (r *tableRollback) take(ctx context.Context, w tablecmd.Warehouse, step tablecmd.Step) error {
	verb := "would roll back"
	if r.yes {
		verb = "rolled back"
		r.interrupted = "some tables may have been rolled back; run the command again with --to " + timeText(r.to)
		if err := w.RollBack(ctx, step); err != nil {
			return err
		}
	}
	line := struct {
		tablecmd.Step
		Done bool `json:"done"`
	}{step, r.yes}
	return printLine(r.env, line, "%s %s to its metadata of %s (%s)\n",
		verb, printable(step.Name), timeText(step.Stored), printable(path.Base(step.To)))
}
