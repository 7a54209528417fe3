//go:build !e2e

package replication

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/command"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// failover is a primary store and its standby in simulated time. Each bucket begins with the object
// "first".
type failover struct {
	t          *testing.T
	network    *memnet.Network
	http       *http.Client
	home, away *site.Site
}

func simulateFailover(t *testing.T, name string, test func(*testing.T, *failover)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		site.Simulate(t, func(t *testing.T) {
			f := &failover{t: t, network: new(memnet.Network)}
			f.http = f.network.NewHost().Client()
			f.home = site.At(inproc.StartNode(t, f.network, "home"), f.http)
			f.away = site.At(inproc.StartNode(t, f.network, "away"), f.http)
			f.away.Node.ClockOffset.Store(int64(5 * time.Minute))
			test(t, f)
		})
	})
}

func (f *failover) pair(buckets ...string) {
	for _, bucket := range buckets {
		site.CreateBucket(f.t, f.home.S3, bucket)
		f.put(bucket, "first")
		site.Do(f.t, f.away, ops.ReplicateStandby, f.home.AsRemote(bucket))
		site.Do(f.t, f.home, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *f.away.AsRemote(bucket), EnableVersioning: true})
		f.home.AwaitInSync(f.t, bucket)
	}
}

func (f *failover) put(bucket, key string) { site.Put(f.t, f.home.S3, bucket, key, []byte(key)) }

// writeOrdersFor writes an object every five seconds, and returns the bucket's keys.
func (f *failover) writeOrdersFor(d time.Duration) []string {
	const bucket = "orders"
	for i := range int(d / (5 * time.Second)) {
		time.Sleep(5 * time.Second)
		f.put(bucket, fmt.Sprint("later", i))
	}
	time.Sleep(5 * time.Second)
	return f.home.Keys(f.t, bucket)
}

// holdBack writes an object that never arrives, and that later writes overtake.
func (f *failover) holdBack(bucket string) {
	home, away := f.home.Node.Host.IP, f.away.Node.Host.IP
	f.network.Disturb(func(from, to netip.Addr) memnet.Link {
		if from == home && to == away {
			return memnet.Link{ByteTime: 50 * time.Microsecond}
		}
		return memnet.Link{}
	})
	site.Put(f.t, f.home.S3, bucket, "large", make([]byte, 8<<20))
}

// addUser creates a user with the given policy statements, and returns its key.
func (f *failover) addUser(at *site.Site, statements string) (accessKey, secretKey string) {
	file := filepath.Join(f.t.TempDir(), "policy.json")
	require.NoError(f.t, os.WriteFile(file, []byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), 0o600))
	f.run(at, 0, "policy add own "+file)
	out := f.run(at, 0, "user add someone --policy own --json")
	key := regexp.MustCompile(`(?is)"access_?key\w*": ?"(.+?)".*"secret\w*": ?"(.+?)"`).FindStringSubmatch(out)
	require.NotNil(f.t, key, out)
	return key[1], key[2]
}

// endContact makes the sites refuse each other's requests for one pair.
func (f *failover) endContact(bucket string) {
	for at, other := range map[*site.Site]*site.Site{f.home: f.away, f.away: f.home} {
		accessKey, secretKey := f.addUser(other, `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`)
		remote := site.Only(f.t, site.Do(f.t, at, ops.RemoteList, &ops.ReplicationScope{Bucket: bucket}).Remotes).Name
		f.run(at, 0, fmt.Sprintf("remote set %s %s --remote-access-key %s --remote-secret-key %s", bucket, remote, accessKey, secretKey))
		f.run(other, 0, "user disable someone")
	}
}

func (f *failover) restartAway() {
	f.away.Node.Kill()
	require.NoError(f.t, f.away.Node.Open())
}

func (f *failover) run(at *site.Site, wantCode int, line string) string {
	f.t.Helper()
	var out strings.Builder
	login := []string{"--endpoint", at.REST.Endpoint(), "--access-key", inproc.RootKey, "--secret-key", inproc.RootSecret}
	words := strings.Fields(line)
	args := slices.Concat(words[:2], login, words[2:])
	code := command.Run(f.t.Context(), command.Machine{Out: &out, Err: &out, Transport: f.http.Transport}, args)
	require.Equal(f.t, wantCode, code, out.String())
	return out.String()
}

func (f *failover) promote(wantCode int, args string) string {
	f.t.Helper()
	return f.run(f.away, wantCode, "replicate promote "+args)
}

// followAdvice runs the last command that an output has on a line of its own.
func (f *failover) followAdvice(out string) {
	f.t.Helper()
	commands := regexp.MustCompile(`(?m)^ +minikv (.*)$`).FindAllStringSubmatch(out, -1)
	require.NotEmpty(f.t, commands, out)
	f.run(f.away, 0, commands[len(commands)-1][1])
}

func (f *failover) requireAway(bucket, role string, keys ...string) {
	f.t.Helper()
	require.Equal(f.t, role, f.away.AwaitReplication(f.t, bucket, func(ops.Replication) bool { return true }).Pair.Role)
	require.ElementsMatch(f.t, keys, f.away.Keys(f.t, bucket))
}

func TestAPairWithoutContactIsLeftOut(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", " --force --yes"} {
		simulateFailover(t, "after a minute"+flags, func(t *testing.T, f *failover) {
			f.pair("orders", "scratch")
			f.endContact("scratch")
			keys := f.writeOrdersFor(70 * time.Second)
			f.home.Node.Kill()
			f.restartAway()
			time.Sleep(3 * time.Minute)
			require.Contains(t, f.promote(command.ExitDegraded, "--all"+flags), "left out: scratch")
			f.requireAway("orders", ops.RolePrimary, keys...)
			out := f.promote(command.ExitDegraded, "--all"+flags)
			f.requireAway("scratch", ops.RoleStandby, "first")
			f.followAdvice(out)
			f.requireAway("scratch", ops.RolePrimary, "first")
		})
	}
	simulateFailover(t, "not within a minute", func(t *testing.T, f *failover) {
		f.pair("orders", "scratch")
		f.endContact("scratch")
		f.writeOrdersFor(40 * time.Second)
		f.home.Node.Kill()
		require.Contains(t, f.promote(0, "--all"), "the bucket scratch sets this moment")
		f.requireAway("orders", ops.RolePrimary, "first")
	})
	simulateFailover(t, "sooner if the primary has ended it", func(t *testing.T, f *failover) {
		f.pair("orders", "scratch")
		site.Do(t, f.home, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: "scratch"})
		keys := f.writeOrdersFor(30 * time.Second)
		f.home.Node.Kill()
		f.restartAway()
		require.Contains(t, f.promote(command.ExitDegraded, "--all"), "left out: scratch")
		f.requireAway("orders", ops.RolePrimary, keys...)
	})
}

func TestADeadPrimaryLeavesNothingOut(t *testing.T) {
	t.Parallel()
	simulateFailover(t, "resting pairs", func(t *testing.T, f *failover) {
		f.pair("orders", "idle")
		time.Sleep(5 * time.Minute)
		f.put("orders", "last")
		f.home.AwaitInSync(t, "orders")
		f.home.Node.Kill()
		f.promote(0, "--all")
	})
	simulateFailover(t, "resting pairs after a restart", func(t *testing.T, f *failover) {
		f.pair("orders", "idle")
		time.Sleep(3 * time.Minute)
		f.writeOrdersFor(5 * time.Second)
		f.home.Node.Kill()
		f.restartAway()
		f.promote(0, "--all")
	})
	simulateFailover(t, "long after its end", func(t *testing.T, f *failover) {
		f.pair("orders", "idle")
		f.holdBack("orders")
		f.writeOrdersFor(30 * time.Second)
		f.home.Node.Kill()
		time.Sleep(5 * time.Minute)
		f.promote(0, "--all")
		f.requireAway("orders", ops.RolePrimary, "first")
	})
	simulateFailover(t, "a backlog is no loss of contact", func(t *testing.T, f *failover) {
		f.pair("orders", "uploads")
		f.holdBack("uploads")
		keys := f.writeOrdersFor(2 * time.Minute)
		f.home.Node.Kill()
		f.restartAway()
		out := f.promote(command.ExitUsage, "--all")
		require.Contains(t, out, "the bucket uploads sets this moment")
		require.Contains(t, out, "--yes")
		f.promote(command.ExitUsage, "--all --force")
		f.requireAway("orders", ops.RoleStandby, keys...)
		f.promote(0, "--all --yes")
		f.requireAway("orders", ops.RolePrimary, "first")
	})
	simulateFailover(t, "primaries in both directions", func(t *testing.T, f *failover) {
		f.pair("orders", "local")
		site.Do(t, f.home, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "local"})
		f.home.Node.Kill()
		f.promote(0, "--all")
		f.promote(0, "--all")
		f.requireAway("orders", ops.RolePrimary, "first")
	})
}

func TestAnIdlePairHoldsNothingBack(t *testing.T) {
	t.Parallel()
	simulateFailover(t, "while the primary answers", func(t *testing.T, f *failover) {
		f.pair("orders", "idle")
		time.Sleep(time.Minute)
		f.put("orders", "last")
		f.home.AwaitInSync(t, "orders")
		require.Contains(t, f.promote(command.ExitDegraded, "--all"), "has a running primary")
		f.promote(0, "--all --consistent --force")
		f.requireAway("orders", ops.RolePrimary, "first", "last")
	})
}

// A bucket keeps serving reads if its cut has no room (I11).
func TestACutThatCannotFinishIsRefused(t *testing.T) {
	t.Parallel()
	fill := func(f *failover) {
		f.away.Node.FS.SetCapacity(2 << 30)
		f.away.Node.FS.SetNeighbor(f.away.Node.FS.SetNeighbor(2<<30) - 8<<20)
		time.Sleep(3 * time.Second)
	}
	for name, wayOut := range map[string]func(*failover, string){
		"the alternative": func(f *failover, out string) { f.followAdvice(out) },
		"force":           func(f *failover, _ string) { f.promote(0, "orders --force") },
	} {
		simulateFailover(t, name, func(t *testing.T, f *failover) {
			f.pair("orders")
			f.holdBack("orders")
			f.writeOrdersFor(5 * time.Second)
			f.home.Node.Kill()
			fill(f)
			f.promote(command.ExitDegraded, "orders --consistent --force")
			out := f.promote(command.ExitDegraded, "orders")
			require.Contains(t, out, "orders --consistent=false")
			f.requireAway("orders", ops.RoleStandby, "first", "later0")
			wayOut(f, out)
			f.requireAway("orders", ops.RolePrimary, "first", "later0")
		})
	}
	simulateFailover(t, "too little room", func(t *testing.T, f *failover) {
		f.pair("orders")
		objects := site.Contents{}
		for i := range 150 {
			objects[fmt.Sprint(i, strings.Repeat("k", 1000))] = nil
		}
		f.home.PutAll(t, "orders", objects)
		f.home.AwaitInSync(t, "orders")
		f.holdBack("orders")
		f.home.PutAll(t, "orders", objects)
		time.Sleep(time.Minute)
		f.home.Node.Kill()
		// The neighbor leaves between one and two MiB more than the store needs for a write.
		fill(f)
		for taken := f.away.Node.FS.SetNeighbor(2 << 30); strings.Contains(f.promote(command.ExitDegraded, "orders --dry-run"), "almost full"); {
			taken -= 1 << 20
			f.away.Node.FS.SetNeighbor(taken)
			time.Sleep(20 * time.Millisecond)
		}
		require.Contains(t, f.promote(command.ExitDegraded, "orders"), "the cut needs about")
	})
	simulateFailover(t, "a cut without keys needs no room", func(t *testing.T, f *failover) {
		f.pair("orders")
		f.home.Node.Kill()
		fill(f)
		require.Contains(t, f.promote(0, "orders"), "after going back")
	})
	simulateFailover(t, "a bucket's quota refuses no cut", func(t *testing.T, f *failover) {
		f.pair("orders")
		f.holdBack("orders")
		f.put("orders", "first")
		f.writeOrdersFor(5 * time.Second)
		f.home.Node.Kill()
		f.away.LimitObjects(t, "orders", 1)
		f.promote(0, "orders")
		f.requireAway("orders", ops.RolePrimary, "first")
	})
}

func TestPromotionWithoutACut(t *testing.T) {
	t.Parallel()
	simulateFailover(t, "on request", func(t *testing.T, f *failover) {
		f.pair("orders")
		f.holdBack("orders")
		f.writeOrdersFor(5 * time.Second)
		f.home.Node.Kill()
		f.promote(0, "orders --consistent=false")
		f.requireAway("orders", ops.RolePrimary, "first", "later0")
	})
	simulateFailover(t, "incomplete, and then diverged", func(t *testing.T, f *failover) {
		f.pair("orders")
		site.CreateBucket(t, f.home.S3, "new")
		f.holdBack("new")
		site.Do(t, f.away, ops.ReplicateStandby, f.home.AsRemote("new"))
		site.Do(t, f.home, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *f.away.AsRemote("new"), EnableVersioning: true})
		f.home.Node.Kill()
		require.Contains(t, f.promote(command.ExitDegraded, "new"), "new --consistent=false --force")
		f.promote(0, "--all --force --dry-run")
		f.requireAway("new", ops.RoleStandby)
		f.promote(0, "--all --force")
		f.requireAway("new", ops.RolePrimary)
		f.requireAway("orders", ops.RolePrimary, "first")

		require.NoError(t, f.home.Node.Open())
		f.home.AwaitRole(t, "orders", ops.RoleDiverged)
		f.run(f.home, command.ExitDegraded, "replicate promote orders")
		f.run(f.home, 0, "replicate promote orders --force")
		f.put("orders", "accepted")
	})
}

// The right to promote is enough for a cut, but not to see its keys.
func TestPromotionByAUserWhoMayNotRead(t *testing.T) {
	t.Parallel()
	prepare := func(f *failover, statements string) (asUser string) {
		f.pair("orders")
		f.holdBack("orders")
		f.writeOrdersFor(5 * time.Second)
		f.home.Node.Kill()
		accessKey, secretKey := f.addUser(f.away, `{"Effect":"Allow","Action":"admin:SetBucketTarget","Resource":"arn:aws:s3:::orders"}`+statements)
		return " --access-key " + accessKey + " --secret-key " + secretKey
	}
	simulateFailover(t, "allowed", func(t *testing.T, f *failover) {
		asUser := prepare(f, "")
		require.NotContains(t, f.promote(0, "orders"+asUser), "later0")
		f.requireAway("orders", ops.RolePrimary, "first")
	})
	simulateFailover(t, "deletes are denied", func(t *testing.T, f *failover) {
		asUser := prepare(f, `,{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"*"}`)
		require.Contains(t, f.promote(command.ExitDegraded, "orders"+asUser), "orders --consistent=false")
		f.promote(0, "orders --force"+asUser)
		f.requireAway("orders", ops.RolePrimary, "first", "later0")
	})
}

// The standby's gateways share what they have heard, so it survives the loss of any of them.
func TestPromotionWithACoordinatorDown(t *testing.T) {
	t.Parallel()
	simulateFailover(t, "a backlog and a lost contact", func(t *testing.T, f *failover) {
		cluster := inproc.StartCluster(t, f.network, 3)
		f.away = site.At(cluster.Nodes[2], f.http)
		f.pair("orders", "scratch", "uploads")
		f.endContact("scratch")
		time.Sleep(3 * time.Second)
		f.holdBack("uploads")
		f.writeOrdersFor(75 * time.Second)
		f.home.Node.Kill()
		cluster.Nodes[0].Kill()
		out := f.promote(command.ExitDegraded, "--all --yes")
		require.Contains(t, out, "the bucket uploads sets this moment")
		f.requireAway("orders", ops.RolePrimary, "first")
		f.requireAway("uploads", ops.RolePrimary, "first")
		f.requireAway("scratch", ops.RoleStandby, "first")
	})
}
