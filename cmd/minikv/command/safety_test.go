package command

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/emptyflags"
)

// widensIfEmpty has the flags with a text that are not in harmlessIfEmpty.
const widensIfEmpty emptyflags.Set = `
	access-key account after against-access-key against-pid against-profile against-secret-key at backup bandwidth before bucket bytes
	caller class code depth end exclude expire expire-noncurrent expires file folder from from-access-key from-profile from-secret-key grep
	group help-all if-match if-none-match include key kms-key leading-slashes level limit lost-volumes max-delete max-size metadata method
	min-size minio-access mix name node operation output parallel part-size pid policy prefix profile public quota remote secret-key since
	size sort table to to-access-key to-profile to-secret-key trust until upload-expiry user version version-id versioning with
	if-revision ttl

	access-logs.interval acme.address acme.directory acme.domain audit.bucket audit.file backup.every backup.keep backup.limit
	backup.lock backup.to ballast.size blob.size body.budget body.spool changes.keep changes.limit changes.unsent cluster-volumes
	code-min-size collect.interval compare.interval compression config connections.per-address console.oidc.label console.oidc.roles
	console.session-duration disks.timeout down-after election-timeout epoch.interval epoch.lag format.raise fsync fsync-interval
	idle-timeout inline.max ldap.group-base ldap.group-filter ldap.sync-interval ldap.tls ldap.user-filter lifecycle.day log-format
	log-level memory.limit out-after queue.delay rates rebalance.delay rebalance.load-window rebalance.slow-window repair.rate replication
	rest rest-bucket roles s3 scrub.interval shards shutdown-delay shutdown-timeout soft-delete.limit soft-delete.period staging.backlog
	staging.max staging.mode takeover.move tls-cert tls-key vault.address vault.mount volume-weight volume.reserve`

func TestEveryFlagIsClassifiedForAnEmptyValue(t *testing.T) {
	require.Empty(t, emptyflags.Audit(Tree(), harmlessIfEmpty, widensIfEmpty))
}

func TestEmptyValuesAreUsageErrors(t *testing.T) {
	for _, args := range [][]string{
		{"key", "add", "ann", "--policy", ""}, {"put", "k", "--if-match="}, {"find", "photos", "--before", ""},
		{"import", "--from", "dir", "--prefix", "", "--delete"}, {"sync", "a", "s3://b", "--exclude", ""}, {"rm", "-r", ""},
	} {
		code, out := runCommand(args...)
		require.Equal(t, ExitUsage, code, "%q: %s", args, out)
		require.Contains(t, out, "empty", args)
	}
}

// Each command is in one of these lists.
const (
	// needsConsent can lose more than its arguments name, and then asks or needs --yes.
	needsConsent = `bucket clock/accept compact convert/start export import job/start/backup mv origin/update pool/add
		pool/set-replication replicate/promote replicate/resync replicate/rm replicate/unpair repo/backup repo/restore restore resume rm
		store sync table/rollback undelete undo/purge undo/restore undo/set`
	// losesWhatItNames deletes or overwrites only what its arguments and flags name.
	losesWhatItNames = `account/remove backup batch cp delete disk/remove get group/leave group/remove job/cancel key/remove keyring/rotate
		node/remove node/replace notify/skip origin/copy origin/end policy/add policy/detach policy/remove pool/remove put quota/remove
		quota/set raft/accept raft/remove rb remote/rm remote/set replicate/rejoin replicate/skip repo/hold role/remove snapshot/rm
		storage/set undo/cancel user/password/change user/password/remove user/password/set user/remove worker/ack worker/skip zip`
	losesNothing = `account/add account/disable account/enable account/key account/list bench buckets can cat cert/ca cert/node
		clock/show convert/pause convert/plan
		convert/resume convert/status diff disk/add disk/drain disk/list doctor/cas du find format/raise group/add group/can group/join
		group/list group/show healthcheck job/list job/show job/start/compact job/start/origin-copy job/start/repair job/start/verify
		job/start/verify-contents job/wait key/add key/disable key/enable key/list keyring/status keyring/unlock kms/add kms/disable
		kms/enable kms/list log/level ls mb metadata/diff metadata/log metadata/rows metrics node/add node/drain node/list
		node/set-weight notify/status notify/test origin/list origin/losses policy/actions policy/attach policy/check policy/list
		policy/show policy/test pool/list presign raft/add raft/list raft/transfer range rebalance/limit rebalance/pause rebalance/plan
		rebalance/resume rebalance/start rebalance/status remote/add remote/ls repair replicate/add replicate/ls replicate/primary
		replicate/resume replicate/standby replicate/status replicate/switch replicate/verify replicate/wait repo/adopt repo/init
		repo/list repo/load repo/serve repo/verify role/add role/assume role/can role/list role/show run serve settings snapshot/add
		snapshot/ls stat status storage/show storage/stat storage/usage table/ls top trace undo/changes undo/jobs undo/ls undo/status
		usage user/add user/can user/disable user/enable user/list user/show verify version volume/compact volume/inspect volume/verify
		watch worker/ls`
)

func TestEveryCommandIsClassifiedForConsent(t *testing.T) {
	var paths []string
	for path, c := range leafCommands(Tree()) {
		path = strings.ReplaceAll(path, " ", "/")
		paths = append(paths, path)
		asks := slices.Contains(strings.Fields(needsConsent), path)
		require.Equal(t, asks, c.Flags().Lookup("yes") != nil, "%s: exactly the commands in needsConsent have --yes", path)
	}
	require.ElementsMatch(t, strings.Fields(needsConsent+" "+losesWhatItNames+" "+losesNothing), paths)
}
