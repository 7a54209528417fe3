package command

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

// healthError sets the exit code of a command that found the store degraded or unavailable. The
// command has already printed the details.
type healthError struct{ health ops.Health }

func (e healthError) ExitCode() (int, exitRank) {
	if e.health == ops.Degraded {
		return ExitDegraded, rankHealth
	}
	return ExitUnavailable, rankHealth
}

func (e healthError) Error() string { return "the store is " + string(e.health) }

func newStatus(e *env) *cobra.Command {
	var conn connection
	c := &cobra.Command{
		Use: "status", Short: "Show the health and usable space of the store, and what to do",
		Long: "Show the state of the store as one node sees it: its health, an estimate of how much more data fits, " +
			"and the commands that resolve its problems, followed by its objects, nodes and volumes. The command " +
			"also works while there is no leader. Requires root credentials or admin:ServerInfo.\n\n" +
			"Exits with 0 if the store is healthy, with 8 if it is degraded (all requests are served, " +
			"but something is down, missing or full), and with 5 if some or all requests fail.",
		Args: noArgs,
	}
	conn.add(c, e)
	verbose := c.Flags().BoolP("verbose", "v", false, "also show Raft's state, shards and writes in doubt, which --json always has")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		st, err := checkedStatus(cmd.Context(), cl)
		if err != nil {
			return err
		}
		if e.json {
			err = printJSON(e.out, st)
		} else {
			printVerdict(e.out, st, spaceText(cmd.Context(), cl, st))
			err = printStatus(e.out, st, *verbose)
		}
		if err == nil && st.Health != ops.Healthy {
			err = healthError{st.Health}
		}
		return err
	}
	return c
}

// repoCheckTimeout limits the wait for a backup repository that is huge, asleep or down.
const repoCheckTimeout = 5 * time.Second

// checkedStatus returns the status after the leader has checked the backup repository. The status
// operation does not do that, because the console polls it.
func checkedStatus(ctx context.Context, cl *client.Client) (*ops.StatusAnswer, error) {
	st, err := ops.Call(ctx, cl, ops.Status, &ops.None{}, nil)
	if err != nil {
		return nil, err
	}
	if st.Backup == nil || st.Backup.Running != nil || st.Leader == "" {
		return st, nil
	}
	limited, cancel := context.WithTimeout(ctx, repoCheckTimeout)
	defer cancel()
	_, _ = ops.Call(limited, cl, ops.RepoList, &ops.RepoListRequest{}, nil) // the next status has the result
	timedOut := limited.Err() != nil
	st, err = ops.Call(ctx, cl, ops.Status, &ops.None{}, nil)
	if err != nil {
		return nil, err
	}
	if timedOut {
		st.Notes = append(st.Notes, fmt.Sprintf("the backup repository could not be checked within %v: run minikv repo list", repoCheckTimeout))
	}
	return st, nil
}

func printStatus(w io.Writer, st *ops.StatusAnswer, verbose bool) error {
	fmt.Fprintf(w, "cluster  %s, minikv %s, fsync %s, format level %d\n", orDash(st.Cluster), st.Version, st.Fsync, st.Level)
	if verbose {
		fmt.Fprintf(w, "leader   %s, term %d, epoch %d, horizon %d\n", orDash(st.Leader), st.Term, st.Epoch, st.Horizon)
		fmt.Fprintf(w, "shards   %d, %d replicas each, blobs of up to %s\n", st.Shards, st.Replicas, bytesText(uint64(st.BlobBytes)))
	} else if len(st.Coordinators) > 1 { // a rolling upgrade ends with the leader
		fmt.Fprintf(w, "leader   %s\n", orDash(st.Leader))
	}
	for _, p := range st.Pools {
		fmt.Fprintf(w, "pool     %s%s, %s in %d erasure-coded blobs\n", p.Code, defaultMark(p.Default), bytesText(p.Bytes), p.Stripes)
	}
	if n := st.Counts; n != nil {
		fmt.Fprintf(w, "objects  %d in %d buckets, %s%s; %d uploads%s, %d under-replicated, %d to be deleted%s, %d sessions\n",
			n.Objects, n.Buckets, bytesText(n.Bytes), inlineText(n),
			n.Uploads, uploadsText(n, time.Now()),
			n.UnderReplicated, n.Queued, queuedText(n), n.Sessions)
	}
	printDiskUse(w, st.DiskUse)
	if n := st.Counts; n != nil && (st.Staging || n.StagedObjects > 0) {
		fmt.Fprintf(w, "staged   %d objects (%s) wait to be moved to volumes\n", n.StagedObjects, bytesText(n.StagedBytes))
	}
	if s := st.SoftDelete; s != nil && *s != (ops.StatusSoftDelete{}) {
		fmt.Fprintf(w, "undo     %s\n", softDeleteText(s))
	}
	if l := st.Lifecycle; l != nil {
		fmt.Fprintf(w, "expired  %s\n", lifecycleText(l))
	}
	printMoves(w, st.Rebalance)
	if verbose {
		fmt.Fprintf(w, "in doubt %s\n", inDoubtText(&st.InDoubt))
	}
	fmt.Fprintln(w)
	if err := printNodeTable(w, st.Nodes); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if err := printLinkTable(w, st); err != nil {
		return err
	}
	if verbose {
		if err := printCoordinatorTable(w, st.Coordinators); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if err := printVolumeTable(w, st.Volumes, verbose); err != nil {
		return err
	}
	if err := printStatusWorkers(w, st.BucketWorkers); err != nil {
		return err
	}
	return printWithoutStandby(w, st.WithoutStandby)
}

func printDiskUse(w io.Writer, use *ops.StatusDiskUse) {
	if use == nil {
		return
	}
	fmt.Fprintf(w, "on disk  %s: %s objects, %s history, %s uploads,\n",
		bytesText(use.Total), bytesText(use.Objects), bytesText(use.History), bytesText(use.Uploads))
	fmt.Fprintf(w, "         %s reclaimable, %s metadata, %s preallocated\n",
		bytesText(use.Reclaimable), bytesText(use.Metadata), bytesText(use.Preallocated))
	if len(use.Missing) > 0 {
		fmt.Fprintf(w, "         not included, for lack of a report: %s\n", strings.Join(use.Missing, ", "))
	}
}

func printCoordinatorTable(w io.Writer, coordinators []ops.StatusCoordinator) error {
	var rows [][]string
	for _, c := range coordinators {
		rows = append(rows, []string{
			c.Node,
			c.State,
			yesNo(c.Voter),
			number(c.Term),
			number(c.CommitIndex),
			number(c.AppliedIndex),
			number(c.SnapshotIndex),
		})
	}
	return table(w, "COORDINATOR STATE VOTER TERM COMMIT APPLIED SNAPSHOT", rows)
}

func printVolumeTable(w io.Writer, volumes []ops.StatusVolume, verbose bool) error {
	header := "VOLUME NODE ZONE STATE SHARDS BLOBS BYTES USED FREE DAMAGED"
	if verbose {
		header += " IN-DOUBT"
	}
	var rows [][]string
	for _, v := range volumes {
		if v.Slow {
			v.State += ",slow"
		}
		row := []string{
			number(v.Number), v.Node, orDash(v.Zone), v.State, number(v.Shards), number(v.Blobs), bytesText(v.Bytes), bytesText(v.Used),
			bytesText(v.Free), number(v.Damaged),
		}
		if verbose {
			row = append(row, number(v.InDoubt))
		}
		rows = append(rows, row)
	}
	return table(w, header, rows)
}

// inlineText formats the number and size of the objects that are stored inline in the metadata. It
// returns "" if there are none.
func inlineText(n *ops.StatusCounts) string {
	if n.InlineObjects == 0 {
		return ""
	}
	return fmt.Sprintf(", %d of them (%s) in the metadata", n.InlineObjects, bytesText(n.InlineBytes))
}

// uploadsText formats the size and the age of incomplete multipart uploads, such as " (1.5 GiB, the
// oldest of 3d4h ago)". It returns "" if there are none.
func uploadsText(n *ops.StatusCounts, now time.Time) string {
	if n.UploadOldestMs == 0 {
		return ""
	}
	age := now.Sub(time.UnixMilli(n.UploadOldestMs))
	return fmt.Sprintf(" (%s%s, the oldest of %s ago)", atLeastPrefix(n), bytesText(n.UploadBytes), durationText(age.Seconds()))
}

// queuedText formats the size of the deletion queue and the time by which it is emptied, such
// as " (572.0 MiB, by 23:36 UTC)". It returns "" if the queue holds no bytes.
func queuedText(n *ops.StatusCounts) string {
	if n.QueuedBytes == 0 {
		return ""
	}
	return fmt.Sprintf(" (%s%s, by %s)", atLeastPrefix(n), bytesText(n.QueuedBytes), time.UnixMilli(n.QueuedDueMs).UTC().Format("15:04 MST"))
}

// lifecycleText formats the totals of expired objects and the state of the lifecycle scan, such as
// "3 objects, 2 versions, 0 markers, 1 uploads (5 MiB); rules are at bucket b, since 2026-01-02
// 00:00 UTC".
func lifecycleText(l *ops.StatusLifecycle) string {
	e := &l.All
	s := fmt.Sprintf("%d objects, %d versions, %d markers, %d uploads (%s)", e.Objects, e.Versions, e.Markers, e.Uploads, bytesText(e.Bytes))
	at := func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04 MST") }
	switch {
	case l.Bucket != "":
		s += fmt.Sprintf("; rules are at bucket %s, since %s", l.Bucket, at(l.StartedMs))
	case l.EndedMs > 0:
		removed := l.Run.Objects + l.Run.Versions + l.Run.Markers + l.Run.Uploads
		s += fmt.Sprintf("; rules last ran %s: %d removed, %d kept", at(l.EndedMs), removed, l.Run.Kept)
	}
	return s
}

func atLeastPrefix(n *ops.StatusCounts) string {
	if n.HeldMore {
		return "at least "
	}
	return ""
}

// inDoubtText formats the numbers of prepared blobs and of proposed commands whose outcome is not
// yet known.
func inDoubtText(d *ops.StatusInDoubt) string {
	s := fmt.Sprintf("%d prepared blobs", d.Blobs)
	if d.Blobs > 0 {
		s += fmt.Sprintf(", the oldest of epoch %d (%d epochs ago)", d.Epoch, d.Epochs)
	}
	s += fmt.Sprintf("; %d proposals in flight", d.Queued+d.InFlight)
	if d.Unresolved > 0 {
		s += fmt.Sprintf(", %d of gateways with an unknown outcome", d.Unresolved)
	}
	return s
}

// printNodeTable prints a table of nodes, followed by the notes about them.
func printNodeTable(w io.Writer, nodes []ops.StatusNode) error {
	var rows [][]string
	for _, n := range nodes {
		state, uptime := upText(n.Up), "-"
		switch {
		case !n.Up && n.Silent > 0:
			state += " " + durationText(n.Silent)
		case n.Uptime > 0:
			uptime = durationText(n.Uptime)
		}
		rows = append(rows, []string{
			n.Node, strings.Join(n.Roles, ","), state, uptime, orDash(n.Version), orDash(n.Address), orDash(n.REST), orDash(n.S3),
		})
	}
	if err := table(w, "NODE ROLES STATE UPTIME VERSION RPC REST S3", rows); err != nil {
		return err
	}
	for _, n := range nodes {
		for _, note := range n.Notes {
			fmt.Fprintf(w, "%s: %s\n", n.Node, note)
		}
	}
	return nil
}

// durationText formats a number of seconds with at most two units, such as "42s", "3h12m" or
// "12d4h".
func durationText(s float64) string {
	d := time.Duration(s * float64(time.Second)).Truncate(time.Second)
	switch day := 24 * time.Hour; {
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm%ds", d/time.Minute, d%time.Minute/time.Second)
	case d < day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	default:
		return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
	}
}

func number[T uint32 | uint64](n T) string { return strconv.FormatUint(uint64(n), 10) }

func upText(up bool) string {
	if up {
		return "up"
	}
	return "down"
}
