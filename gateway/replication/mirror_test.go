package replication_test

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

var standbyRules ops.ReplicateAddRequest

const tagging = "<Tagging><TagSet><Tag><Key>send</Key><Value>yes</Value></Tag></TagSet></Tagging>"

func rule(status, filter, deletes string) string {
	return fmt.Sprintf("<Status>%s</Status><Filter>%s</Filter><DeleteMarkerReplication><Status>%s</Status></DeleteMarkerReplication>", status, filter, deletes)
}

func TestRulesSelectObjectsByPrefixAndTags(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("in/existing", "0")
		a.setRules(b,
			rule("Enabled", "<Prefix>in/</Prefix>", "Enabled"),
			rule("Disabled", "<Prefix>off/</Prefix>", "Enabled"),
			rule("Enabled", "<Tag><Key>send</Key><Value>yes</Value></Tag>", "Disabled"))
		a.put("in/new", "1")
		a.put("off/new", "2")
		a.put("tagged", "3", "X-Amz-Tagging", "send=yes")
		a.put("other-value", "4", "X-Amz-Tagging", "send=no")
		a.put("tagged-later", "5")
		a.sync()
		require.Equal(t, []string{"in/new=1", "tagged=3"}, b.contents())
		for key, want := range map[string]string{"in/new": "COMPLETED", "in/existing": "", "off/new": "", "other-value": ""} {
			assert.Equal(t, want, a.header(key), key)
		}
		assert.Equal(t, "REPLICA", b.header("in/new"))

		a.put("tagged-later?tagging", tagging)
		a.sync()
		assert.Equal(t, []string{"in/new=1", "tagged=3", "tagged-later=5"}, b.contents())
	})
}

func TestTheRuleWithTheHighestPriorityDecidesAboutADeletion(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.setRules(b,
			rule("Enabled", "<Prefix></Prefix>", "Enabled"),
			rule("Enabled", "<Prefix>archive/</Prefix>", "Disabled"),
			rule("Enabled", "<Tag><Key>send</Key><Value>yes</Value></Tag>", "Disabled"))
		a.put("archive/a", "1")
		a.put("plain", "2")
		a.put("tagged", "3", "X-Amz-Tagging", "send=yes")
		a.sync()
		require.Len(t, b.contents(), 3)
		for _, key := range []string{"archive/a", "plain", "tagged"} {
			a.remove(key)
		}
		a.sync()
		assert.Equal(t, []string{"archive/a=1", "tagged=3"}, b.contents())
		report, differences := a.verify(false)
		assert.Empty(t, differences)
		assert.EqualValues(t, 2, report.Kept)
	})
}

func TestAWiderRuleLeavesANarrowerOneInForce(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("archive/a", "1")
		a.put("b", "2")
		a.replicate(b, ops.ReplicateAddRequest{Prefix: "archive/", NoDeletes: true})
		require.Equal(t, []string{"archive/a=1"}, b.contents())
		a.replicate(b, standbyRules)
		require.Equal(t, []string{"archive/a=1", "b=2"}, b.contents())
		a.remove("archive/a")
		a.remove("b")
		a.sync()
		assert.Equal(t, []string{"archive/a=1"}, b.contents())
	})
}

func TestAnExpirationIsNotReplicated(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("key", "1")
		a.replicate(b, standbyRules)
		a.put("?lifecycle", "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>")
		advanceTime(4 * day)
		require.Empty(t, a.contents())
		a.sync()
		assert.Equal(t, []string{"key=1"}, b.contents())
	})
}

func TestVersionsAndDeleteMarkersAreMirrored(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a)
		_, err := a.Add(t.Context(), &ops.ReplicateAddRequest{RemoteAddRequest: *b.asRemote()})
		require.ErrorContains(t, err, "has versioning and", "the remote would lose the older versions")
		enableVersioning(b)
		a.replicate(b, standbyRules)

		first := a.put("key", "1")
		a.put("key", "2")
		marker := a.remove("key")
		a.sync()
		require.Equal(t, []string{"key deleted", "key=2", "key=1"}, b.contents())
		a.remove("key?versionId=" + first)
		a.sync()
		require.Equal(t, []string{"key deleted", "key=2"}, b.contents())
		a.remove("key?versionId=" + marker)
		a.sync()
		assert.Equal(t, []string{"key=2"}, b.contents())
	})
}

func TestAnUncoveredVersionIsNotSentAgain(t *testing.T) {
	// A letter writes a version, "x" adds a delete marker, and "-" removes the newest of either.
	for _, steps := range []string{"ax-", "axx--", "ab-", "axb--", "axbx-", "ax-x-", "ax-b", "ax-x"} {
		for _, lagging := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s lagging=%t", steps, lagging), func(t *testing.T) {
				withSites(t, func(t *testing.T, a, b *site) {
					enableVersioning(a, b)
					a.replicate(b, standbyRules)
					if lagging {
						b.fail(down)
					}
					var ids []string
					for _, step := range steps {
						switch step {
						case 'x':
							ids = append(ids, a.remove("key"))
						case '-':
							a.remove("key?versionId=" + ids[len(ids)-1])
							ids = ids[:len(ids)-1]
						default:
							ids = append(ids, a.put("key", string(step)))
						}
						if !lagging {
							a.sync()
						}
					}
					b.fail(nil)
					a.sync()
					assert.Equal(t, a.contents(), b.contents())
				})
			})
		}
	}
}

func TestRemovingAMarkerDoesNotUncoverAForeignObject(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		a.put("key", "ours")
		a.replicate(b, standbyRules)
		b.put("key", "them")
		marker := a.remove("key")
		a.sync()
		a.remove("key?versionId=" + marker)
		a.sync()
		assert.Equal(t, "ours", b.get("key"))
	})
}

func TestARuleNeedsAStorageClassThatTheRemoteAccepts(t *testing.T) {
	refusals := map[int]string{
		http.StatusBadRequest: "InvalidStorageClass", http.StatusForbidden: "AccessDenied", http.StatusNotImplemented: "NotImplemented",
	}
	for status, code := range refusals {
		withSites(t, func(t *testing.T, a, b *site) {
			b.fail(refuse(status, code, func(r *http.Request) bool { return r.Header.Get("X-Amz-Storage-Class") == "STANDARD_IA" }))
			add := func(class string) error {
				_, err := a.Add(t.Context(), &ops.ReplicateAddRequest{RemoteAddRequest: *b.asRemote(), StorageClass: class})
				return err
			}
			require.ErrorContains(t, add("STANDARD_IA"), "refuses the storage class STANDARD_IA")
			require.False(t, a.row().HasRemotes)
			require.NoError(t, add("REDUCED_REDUNDANCY"))
			require.ErrorContains(t, add("STANDARD_IA"), "refuses the storage class STANDARD_IA", "a change of the class alone")
			require.NotContains(t, b.get("?uploads"), "<Upload>")
		})
	}
}

// A worker's next holder repeats changes (I18). The repetition must neither add versions nor undo
// later changes.
func TestRepeatedChangesLeaveTheRemoteAsItIs(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		a.replicate(b, standbyRules)
		a.losesProgress.Store(true)
		a.put("key", "1")
		a.remove("key")
		a.put("key", "2")
		advanceTime(3 * time.Second)
		want := []string{"key=2", "key deleted", "key=1"}
		require.Equal(t, want, b.contents())
		a.stop()
		require.EqualValues(t, 3, a.status().Pending)

		a.losesProgress.Store(false)
		a.start()
		a.sync()
		assert.Equal(t, want, b.contents())
	})
}

func TestAnUploadWhoseResponseIsLostMakesOneVersion(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		a.replicate(b, standbyRules)
		b.fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if isPut("key")(r) {
				next.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			next.ServeHTTP(w, r)
		})
		a.put("key", "1")
		a.sync()
		assert.Equal(t, []string{"key=1"}, b.contents())
	})
}

func TestALateDeleteRequestDoesNotRemoveANewerObject(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("key", "1")
		a.replicate(b, standbyRules)
		var once sync.Once
		status := make(chan int, 1)
		b.fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Method != http.MethodDelete {
				next.ServeHTTP(w, r)
				return
			}
			once.Do(func() {
				b.put("key", "newer")
				late := httptest.NewRecorder()
				next.ServeHTTP(late, r)
				status <- late.Code
			})
			panic(http.ErrAbortHandler)
		})
		a.remove("key")
		assert.Equal(t, http.StatusPreconditionFailed, <-status)
		assert.Equal(t, []string{"key=newer"}, b.contents())
	})
}

// A gateway that was cut off may go on with a change after another gateway has taken over its
// worker, and has replicated a later delete of the key. An upload would then bring the object back.
func TestFormerHolderOfTheWorkerUploadsNothing(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.replicate(b, standbyRules)
		a.loseWorkerAtTheNextRequestTo(b)
		a.put("key", strings.Repeat("x", 100<<10)) // large enough for a HEAD before the upload
		advanceTime(5 * time.Second)
		require.Zero(t, len(b.contents()))
		a.sync() // the gateway takes the worker back, because the other holder is silent
		require.Equal(t, 1, len(b.contents()))
	})
}

// The next holder may likewise have made the object current again, after a restore or the removal
// of a delete marker. A repeated deletion would then remove it for good.
func TestFormerHolderOfTheWorkerDeletesNothing(t *testing.T) {
	for _, deleted := range []string{"object", "version"} {
		t.Run(deleted, func(t *testing.T) {
			withSites(t, func(t *testing.T, a, b *site) {
				enableVersioning(a, b)
				a.replicate(b, standbyRules)
				version := a.put("key", "1")
				a.sync()
				a.loseWorkerAtTheNextRequestTo(b)
				a.remove(map[string]string{"object": "key", "version": "key?versionId=" + version}[deleted])
				advanceTime(5 * time.Second)
				require.Equal(t, []string{"key=1"}, b.contents())
				a.sync()
				require.Equal(t, a.contents(), b.contents())
			})
		})
	}
}

// loseWorkerAtTheNextRequestTo lets another gateway claim the worker while s reads from the remote.
func (s *site) loseWorkerAtTheNextRequestTo(remote *site) {
	var once sync.Once
	remote.fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		once.Do(func() {
			assert.Contains(s.t, []string{http.MethodHead, http.MethodGet}, r.Method)
			query := &metapb.ReplicationQuery{BucketId: s.row().Id}
			answer, err := s.meta.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_Replication{Replication: query}})
			assert.NoError(s.t, err)
			row := answer.GetReplication().Workers[0]
			_, err = s.meta.Do(s.t.Context(), &metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: &metapb.ClaimWorker{
				BucketId: row.BucketId, Name: row.Name, Node: "other", Beat: row.Beat,
			}}})
			assert.NoError(s.t, err)
		})
		next.ServeHTTP(w, r)
	})
}

func TestChangesWaitInTheFeedWhileTheRemoteIsDown(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("deleted", "0")
		a.replicate(b, standbyRules)
		b.fail(down)
		a.put("new", "1")
		a.remove("deleted")
		require.Equal(t, ops.ReplicationSending, a.status().State)
		d := a.wait()
		require.Equal(t, ops.ReplicationFailing, d.State)
		require.Contains(t, d.Error, "refused by the test")
		require.EqualValues(t, 2, d.Pending)
		require.Zero(t, d.Parked, "an outage is not the fault of a key")
		require.GreaterOrEqual(t, d.LagSeconds, 60.0)
		require.Equal(t, "PENDING", a.header("new"))

		b.fail(nil)
		d = a.sync()
		assert.Equal(t, []string{"new=1"}, b.contents())
		assert.Equal(t, "COMPLETED", a.header("new"))
		assert.EqualValues(t, 2, d.SentObjects)
	})
}

// A response to HEAD has no body, so a 404 may have come from a proxy.
func TestDeletionStaysUndeliveredIfOnlyHEADReturns404(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("key", "1")
		a.replicate(b, standbyRules)
		b.fail(refuse(http.StatusNotFound, "", func(r *http.Request) bool {
			return r.Method == http.MethodHead && strings.HasSuffix(r.URL.Path, "/key")
		}))
		a.remove("key")
		require.NotEqual(t, ops.ReplicationInSync, a.wait().State)
		b.fail(nil)
		a.sync()
		assert.Empty(t, b.contents())
	})
}

func TestAFailingKeyIsParkedAndRetriedInOrder(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		a.replicate(b, standbyRules)
		// Only the key's first version is refused, so that its second version could overtake the first.
		b.fail(refuse(http.StatusForbidden, "AccessDenied", func(r *http.Request) bool { return isPut("bad")(r) && r.ContentLength == 1 }))
		a.put("bad", "1")
		a.put("bad", "22")
		a.put("good", "3")
		d := a.wait()
		require.Equal(t, ops.ReplicationDegraded, d.State)
		require.Zero(t, d.Pending)
		require.EqualValues(t, 2, d.Parked)
		require.Len(t, d.ParkedKeys, 1)
		require.Equal(t, "bad", d.ParkedKeys[0].Key)
		require.Contains(t, d.ParkedKeys[0].Error, "AccessDenied")
		require.Equal(t, []string{"FAILED", "COMPLETED"}, []string{a.header("bad"), a.header("good")})

		a.stop()
		a.start()
		a.put("bad", "333")
		require.EqualValues(t, 3, a.wait().Parked, "after a restart")
		require.Equal(t, []string{"good=3"}, b.contents())

		b.fail(nil)
		a.sync()
		assert.Equal(t, []string{"bad=333", "bad=22", "bad=1", "good=3"}, b.contents())
		assert.Equal(t, "COMPLETED", a.header("bad"))
	})
}

func TestSkipGivesUpOnlyTheChangeThatFails(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		a.replicate(b, standbyRules)
		b.fail(refuse(http.StatusBadRequest, "EntityTooSmall", func(r *http.Request) bool { return r.Method == http.MethodPut && r.ContentLength == 1 }))
		skipped := a.put("bad", "1")
		a.put("bad", "22")
		a.put("other", "3")
		require.EqualValues(t, 3, a.wait().Parked)

		_, err := a.Skip(t.Context(), &ops.ReplicateSkipRequest{ReplicationScope: scope, Key: "unknown"})
		require.ErrorContains(t, err, "has no parked change")
		answer, err := a.Skip(t.Context(), &ops.ReplicateSkipRequest{ReplicationScope: scope, Key: "bad"})
		require.NoError(t, err)
		require.EqualValues(t, 1, answer.Changes)
		b.fail(nil)
		assert.EqualValues(t, 1, a.sync().Skipped)
		assert.Equal(t, []string{"bad=22", "other=3"}, b.contents())
		assert.Equal(t, "FAILED", a.header("bad?versionId="+skipped))
	})
}

func TestLostChangesAreReportedAndRepairedByAWalk(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("changed", "old")
		a.replicate(b, standbyRules)
		a.stop()
		a.put("changed", "new")
		a.put("created", "1")
		_, err := a.meta.Do(t.Context(), &metapb.Command{Op: &metapb.Command_TrimFeed{TrimFeed: &metapb.TrimFeed{BucketId: a.row().Id, Bytes: 1 << 30, Unsent: true}}})
		require.NoError(t, err)
		require.Equal(t, "PENDING", a.header("created"))

		a.start()
		d := a.wait()
		require.Equal(t, []string{"changed=new", "created=1"}, b.contents())
		require.Equal(t, ops.ReplicationDegraded, d.State, "a walk does not find lost deletions")
		require.EqualValues(t, 2, d.Lost)
		answer, err := a.Skip(t.Context(), &ops.ReplicateSkipRequest{ReplicationScope: scope, All: true})
		require.NoError(t, err)
		assert.EqualValues(t, 2, answer.Lost)
		a.sync()
	})
}

func TestAnObjectWithACustomerKeyIsReportedAsLeftOut(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.replicate(b, standbyRules)
		const prefix = "X-Amz-Server-Side-Encryption-Customer-"
		key := make([]byte, 32)
		sum, encode := md5.Sum(key), base64.StdEncoding.EncodeToString
		headers := []string{prefix + "Algorithm", "AES256", prefix + "Key", encode(key), prefix + "Key-Md5", encode(sum[:])}
		a.put("secret", "1", headers...)
		d := a.wait()
		assert.Equal(t, ops.ReplicationDegraded, d.State)
		assert.EqualValues(t, 1, d.Omitted)
		assert.Equal(t, "secret", d.OmittedKey)
		assert.Equal(t, "FAILED", a.header("secret", headers...))
		assert.Empty(t, b.contents())
	})
}

func TestOnlyAResyncReplacesOrDeletesWhatOthersHaveWritten(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("both", "ours")
		a.put("equal", "same")
		b.put("both", "them")
		b.put("equal", "same", "X-Amz-Tagging", "owner=them")
		b.put("extra", "1")
		d := a.replicate(b, standbyRules)
		require.Equal(t, []string{"both=them", "equal=same", "extra=1"}, b.contents())
		require.Contains(t, b.get("equal?tagging"), "owner")
		require.Equal(t, ops.ReplicationDegraded, d.State)
		require.Equal(t, "both", d.OmittedKey)

		a.resync(false)
		require.Equal(t, []string{"both=ours", "equal=same", "extra=1"}, b.contents())
		a.resync(true)
		assert.Equal(t, []string{"both=ours", "equal=same"}, b.contents())
	})
}

func TestRulesCannotFormACycle(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		_, err := a.Add(t.Context(), &ops.ReplicateAddRequest{RemoteAddRequest: *a.asRemote()})
		require.ErrorContains(t, err, "cannot be replicated to itself")
		a.replicate(b, standbyRules)
		_, err = b.Add(t.Context(), &ops.ReplicateAddRequest{RemoteAddRequest: *a.asRemote()})
		assert.ErrorContains(t, err, "has replication rules of its own")
	})
}

func TestAReplicaThatIsCopiedBackIsNotSentAgain(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		a.put("key", "1")
		a.replicate(b, standbyRules)
		const mark = "X-Amz-Meta-Minikv-Replica"
		h, body := b.do(http.MethodGet, "key", "")
		a.put("key", body, mark, h.Get(mark))
		a.sync()
		require.Equal(t, []string{"key=1"}, b.contents())
		a.put("key", "2", mark, h.Get(mark))
		a.sync()
		assert.Equal(t, []string{"key=2", "key=1"}, b.contents(), "an edited copy is a new object")
	})
}

func TestVerifyNamesEachKindOfDifference(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		for _, key := range []string{"bytes", "equal", "gone", "headers", "size", "tagged"} {
			a.put(key, "1")
		}
		a.replicate(b, standbyRules)
		b.put("bytes", "2")
		b.remove("gone")
		b.put("headers", "1", "Cache-Control", "no-store")
		b.put("only-there", "1")
		b.put("size", "11")
		b.put("tagged?tagging", tagging)

		_, quick := a.verify(false)
		assert.Equal(t, []string{"content bytes", "missing gone", "extra only-there", "content size"}, quick)
		_, deep := a.verify(true)
		assert.Equal(t, []string{"content bytes", "missing gone", "metadata headers", "extra only-there", "content size", "tags tagged"}, deep)

		a.resync(true)
		_, deep = a.verify(true)
		assert.Empty(t, deep)

		b.fail(down)
		_, err := a.Verify(t.Context(), &ops.ReplicateVerifyRequest{ReplicationScope: scope}, noProgress)
		assert.ErrorContains(t, err, "cannot compare")
	})
}

// fill creates empty objects whose keys are the numbers below n, other than those in except.
func (s *site) fill(n int, except ...int) {
	var all []*metapb.BatchOp
	etag := md5.Sum(nil)
	for i := range n {
		if !slices.Contains(except, i) {
			put := &metapb.BatchPut{Object: &metapb.NewObject{Etag: etag[:], Owner: "root-id"}}
			all = append(all, &metapb.BatchOp{Key: fmt.Sprintf("%04d", i), Op: &metapb.BatchOp_Put{Put: put}})
		}
	}
	for some := range slices.Chunk(all, 100) {
		_, err := s.meta.Do(s.t.Context(), &metapb.Command{Op: &metapb.Command_Batch{Batch: &metapb.Batch{Bucket: standbyrpc.Ref(s.row()), Ops: some}}})
		require.NoError(s.t, err)
	}
}

// A page has 1,000 keys. The remote's first page ends at an earlier key than the source's, and the
// source's second page ends earlier than the remote's.
func TestListingsAreMergedAcrossPagesThatEndAtDifferentKeys(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.fill(2100, 5, 999)
		b.fill(2100, 1000, 1001, 1999, 2099)
		a.replicate(b, ops.ReplicateAddRequest{NoExisting: true})
		report, differences := a.verify(false)
		assert.EqualValues(t, 2100, report.Keys, "each key counts once")
		assert.Equal(t, []string{"extra 0005", "extra 0999", "missing 1000", "missing 1001", "missing 1999", "missing 2099"}, differences)
	})
}

func TestEncryptionIsGivenUpOnlyIfTheRemoteRefusesIt(t *testing.T) {
	const encryption = "X-Amz-Server-Side-Encryption"
	for refused, want := range map[string]string{"If-None-Match": "AES256", encryption: ""} {
		withSites(t, func(t *testing.T, a, b *site) {
			b.fail(refuse(http.StatusNotImplemented, "NotImplemented", func(r *http.Request) bool { return r.Header.Get(refused) != "" }))
			const count = 8
			for i := range count {
				a.put(fmt.Sprint(i), "text", encryption, "AES256")
			}
			q := &ops.ReplicateAddRequest{RemoteAddRequest: *b.asRemote()}
			q.AllowUnencrypted = true
			_, err := a.Add(t.Context(), q)
			require.NoError(t, err)
			a.sync()
			for i := range count {
				header, _ := b.do(http.MethodHead, fmt.Sprint(i), "")
				assert.Equal(t, want, header.Get(encryption), refused)
			}
		})
	}
}
