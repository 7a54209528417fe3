//go:build e2e

package faults

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
)

var faultAll = flag.Bool("fault.all", false, "run all scripts of testdata, not only those marked short")

// TestFaults runs the scripts in testdata against real processes with proxies between them. Each
// line of a script is a step, and # begins a comment. The first step starts the cluster:
//
//	cluster WORD...
//
// Each WORD is one of these:
//
//	nN, cN, vN, gN              N nodes with all roles, N coordinators, N volumes, N gateways
//	short                       the script also runs without -fault.all
//	--KEY=VALUE                 a flag for all nodes
//	disk:NODE:MIB               the node gets its own file system of that size (needs root)
//	release                     all nodes start with the last release
//	faults                      the nodes run harness.FaultBinary
//
// In the other steps, NODE is a node's name, or "leader", "follower", "followers" or "all". These
// steps send requests:
//
//	put N, overwrite N          write N new or existing keys; each must succeed within a minute
//	delete N                    delete N keys, with the same retries
//	big N, drop N               put or delete N objects of 4 MiB
//	fill                        put objects of 4 MiB until one gets 507
//	full                        check that a put gets 507 from the S3 and the REST API
//	try N [at NODE]             send N puts without retries; a failed put may still take effect
//	check [at NODE]             check that each object has its last acknowledged value or that
//	                            of an unanswered write, and that the listing agrees
//	resumes DURATION            check that a put succeeds within that time, or within a minute
//	                            if the test machine stalled
//	refuses NODE                check that reads and writes at that gateway get 503
//	load N                      start N background clients, whose operations must all succeed
//	end load                    stop these clients
//	end load p99 DURATION       also check their 99th percentile latency; see checkPercentile
//	reads N DURATION            read N objects in turn, and check the 90th percentile latency
//	begin put KEY MIB [at NODE] send half of the body of a put
//	finish KEY [any]            send the rest; the put must succeed, unless "any" is given
//	begin upload KEY PARTS      create a multipart upload and upload its parts
//	complete KEY [while STEP]   complete it with retries; STEP runs at a random time during that
//	tagged NODE                 set bucket tags at that gateway
//	sealed NODE                 put encrypted objects at that gateway
//
// These steps inject faults:
//
//	kill NODE, stop NODE        send SIGKILL or SIGTERM
//	start                       restart all killed and stopped nodes
//	freeze NODE                 send SIGSTOP
//	stutter NODE                freeze the node 90% of the time, to imitate a very slow disk
//	thaw                        undo freeze and stutter for all nodes
//	wipe NODE PATH              remove a path in the data directory of a dead node
//	isolate NODE                drop all packets from and to the node
//	cut A B, cut A -> B         drop the packets between two nodes, in both directions or one
//	slow NODE DURATION          delay all packets from and to the node
//	heal                        undo isolate, cut and slow
//
// These steps change or observe the cluster. Those that wait fail after two minutes.
//
//	whole                       wait until all nodes' volumes are up and no replica is missing
//	missing                     wait until a replica is missing
//	join NODE                   add a volume node
//	spread                      start rebalancing, which gives a new volume its shards
//	drain NODE                  start to drain the node's volume
//	moved                       wait until all shard moves are done
//	replicate N                 set the replication factor
//	replicated                  wait until every shard has that many replicas
//	log NODE TEXT               wait until the node has logged TEXT; for "leader", any coordinator
//
// These steps test upgrades:
//
//	upgrade NODE                restart the node with the current version
//	downgrade NODE              restart the node with the last release
//	agree NODE                  wait until that node reports equal hashes of all coordinators'
//	                            metadata, at an entry after the start of this step
//	raise NODE                  run minikv format raise at that node, if this version has a higher
//	                            format level than the last release; check the level in the status
//	unraised NODE TEXT          in that case, check that raise is refused with TEXT as the reason
//
// These steps are for clusters with the word "faults". NODE can then also be "it", which is the
// node of the last clock or disk step.
//
//	clock NODE OFFSET           set the offset of the node's wall clock, such as +72h or 0s
//	disk NODE PART KINDS LEAST MOST
//	                            delay operations on paths that contain PART; see vfs/faults.go
//	disk NODE well              remove that delay
//	skewed NODE                 check that the gateway rejects requests as too far from its time
//	follows NODE                wait until another coordinator is the leader
//	exits NODE                  wait up to a minute for the process to exit with an error
//	blobs                       count the blobs on all volumes
//	kept DURATION               check that this count does not fall for that long
//	collected                   wait up to two minutes for this count to fall
func TestFaults(t *testing.T) {
	t.Parallel() // the test mostly waits
	runScripts(t, "*", *faultAll)
}

// step is one line of a script.
type step struct {
	line int
	text string
	args []string
}

func readScript(t *testing.T, file string) (steps []step) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		line, _, _ = strings.Cut(line, "#")
		if f := strings.Fields(line); len(f) > 0 {
			steps = append(steps, step{n, strings.TrimSpace(line), f})
		}
	}
	return steps
}

// runScripts runs the scripts whose names match pattern. Unless all is set, it skips those that are
// not marked short.
func runScripts(t *testing.T, pattern string, all bool) {
	files, err := filepath.Glob("testdata/" + pattern + ".txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { runScript(t, file, all) })
	}
}

func runScript(t *testing.T, file string, all bool) {
	steps := readScript(t, file)
	head := steps[0].args
	require.Equal(t, "cluster", head[0], "the first step of %s", file)
	if !all && !slices.Contains(head, "short") {
		t.Skip("slow: run .ci/run full faults")
	}
	t.Parallel() // a script mostly waits
	r := newFaultRun(t, planOf(t, head[1:]))
	for _, s := range steps[1:] {
		verb := faultVerbs[s.args[0]]
		require.NotNil(t, verb, "%s:%d: no step %q", file, s.line, s.args[0])
		began := time.Now()
		if err := verb(r, s.args[1:]); err != nil {
			t.Fatalf("%s:%d: %s: %v", file, s.line, s.text, err)
		}
		t.Logf("%3d %-40s %v", s.line, s.text, time.Since(began).Round(time.Millisecond))
	}
}

func planOf(t *testing.T, words []string) (p harness.Plan) {
	t.Helper()
	disks := map[string]string{}
	p.Change = func(name string, o *harness.Options) {
		if mnt := disks[name]; mnt != "" {
			o.Data = filepath.Join(mnt, "data")
		}
	}
	for _, w := range words {
		if strings.HasPrefix(w, "--") {
			p.Args = append(p.Args, w)
			continue
		}
		if d := strings.Split(w, ":"); d[0] == "disk" {
			mib, err := strconv.Atoi(d[2])
			require.NoError(t, err, "%q", w)
			disks[d[1]] = disktest.MountSmall(t, int64(mib)<<20)
			continue
		}
		switch w {
		case "short":
			continue
		case "faults":
			p.Faults = true
			continue
		case "release":
			p.Release = true
			continue
		}
		n, err := strconv.Atoi(w[1:])
		require.NoError(t, err, "%q", w)
		switch w[0] {
		case 'n':
			p.Nodes = n
		case 'c':
			p.Coordinators = n
		case 'v':
			p.Volumes = n
		case 'g':
			p.Gateways = n
		default:
			t.Fatalf("cluster: %q", w)
		}
	}
	return p
}

// targets returns the nodes that a NODE argument of a script refers to.
func (r *faultRun) targets(word string) ([]*harness.Node, error) {
	coordinators := r.f.Coordinators()
	switch word {
	case "all":
		var all []*harness.Node
		for _, name := range r.f.Names() {
			all = append(all, r.f.Nodes[name])
		}
		return all, nil
	case "it":
		return []*harness.Node{r.lastTarget}, nil
	case "leader":
		return []*harness.Node{r.f.Leader()}, nil
	case "follower", "followers":
		leader := r.f.Leader()
		rest := slices.DeleteFunc(coordinators, func(n *harness.Node) bool { return n == leader || !n.Running() })
		if word == "follower" && len(rest) > 0 {
			rest = rest[:1]
		}
		return rest, nil
	}
	if n := r.f.Nodes[word]; n != nil {
		return []*harness.Node{n}, nil
	}
	return nil, fmt.Errorf("no node %q among %v", word, slices.Sorted(maps.Keys(r.f.Nodes)))
}

// each calls do for each node that the single NODE argument in args refers to.
func (r *faultRun) each(args []string, do func(*harness.Node)) error {
	if len(args) != 1 {
		return fmt.Errorf("one node expected: %v", args)
	}
	nodes, err := r.targets(args[0])
	for _, n := range nodes {
		r.t.Logf("    %s is %s", args[0], n.Name)
		do(n)
	}
	return err
}

// at removes a trailing "at NODE" from args, and returns that node, or nil if there is none.
func (r *faultRun) at(args []string) ([]string, *harness.Node, error) {
	if len(args) < 2 || args[len(args)-2] != "at" {
		return args, nil, nil
	}
	nodes, err := r.targets(args[len(args)-1])
	if err != nil {
		return nil, nil, err
	}
	return args[:len(args)-2], nodes[0], nil
}

// logged implements the step "log NODE TEXT". For the leader, it accepts the log of any
// coordinator, because leadership may have changed since the line was logged.
func (r *faultRun) logged(args []string) error {
	text := strings.Join(args[1:], " ")
	if args[0] == "leader" {
		harness.Eventually(r.t, 2*time.Minute, "a leader logs "+text, func() error {
			for _, n := range r.f.Coordinators() {
				if strings.Contains(n.Log(), text) {
					return nil
				}
			}
			return errors.New("not yet")
		})
		return nil
	}
	return r.each(args[:1], func(n *harness.Node) {
		harness.AwaitLog(r.t, n, text)
	})
}
