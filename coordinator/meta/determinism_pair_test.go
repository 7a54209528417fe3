package meta

import (
	"bytes"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// pair draws a command for a primary or standby bucket: a change of roles, a request from the
// primary, or SaveVersions. It returns nil if the caller is to draw another kind of command, as it
// mostly does for an unpaired bucket.
func (w *commandGenerator) pair(t *rapid.T, b *metapb.BucketRef, key string, size uint64, written *metapb.Written) *metapb.Command {
	row := new(metapb.BucketRow)
	if _, err := load(w.h.db, bucketKey(b.Name), row); err != nil {
		t.Fatal(err)
	}
	random := bytes.Repeat([]byte{1}, 2*pairing.IDLen)
	set := func(action metapb.PairAction, peer *metapb.PairState) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetPair{SetPair: &metapb.SetPair{Bucket: b, Action: action, Remote: "other", Random: random, Peer: peer}}}
	}
	peer := func(role metapb.PairRole, term uint32) *metapb.PairState {
		return &metapb.PairState{Id: random[:pairing.IDLen], Token: random[pairing.IDLen:], Role: role, Term: term}
	}
	own, step := row.Pair.GetState(), rapid.IntRange(0, 7).Draw(t, "step of a pair")
	switch {
	case own == nil && step == 7 && row.Versioning == metapb.Versioning_ENABLED && w.h.m.cluster.Level >= levelChanges:
		return set(rapid.SampledFrom([]metapb.PairAction{metapb.PairAction_PAIR_PRIMARY, metapb.PairAction_PAIR_STANDBY}).Draw(t, "role"), nil)
	case own == nil, step < 3:
		return nil
	case pairing.Unbound(own), step == 3 && pairing.Sends(own):
		return set(metapb.PairAction_PAIR_MEET, peer(pairing.Primary, own.Term+1))
	case step == 4, pairing.Sends(own) && step == 5:
		action := metapb.PairAction(rapid.Int32Range(0, int32(len(metapb.PairAction_name))).Draw(t, "action"))
		return set(action, peer(rapid.SampledFrom([]metapb.PairRole{pairing.Primary, pairing.Standby}).Draw(t, "peer"), own.Term))
	case pairing.Sends(own):
		return nil
	}
	entries := w.h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 100}).GetEntries()
	if own.Role == pairing.Diverged {
		op := &metapb.SaveVersions{From: b, Bucket: rapid.SampledFrom(w.buckets).Draw(t, "saved in")}
		for _, e := range entries {
			op.Versions = append(op.Versions, &metapb.VersionRef{Key: e.Key, Version: e.Row.Version})
		}
		return &metapb.Command{Op: &metapb.Command_SaveVersions{SaveVersions: op}}
	}
	id := make([]byte, versionLen)
	id[7] = rapid.ByteRange(1, 4).Draw(t, "index of the primary")
	v := &metapb.ReplicaVersion{
		Version: object.WithTerm(id, own.Term), Etag: newObject(key, size).Etag, DeleteMarker: step == 3, NullVersion: id[7] == 1,
	}
	if id[7] > 2 && w.h.m.cluster.Level >= levelImport {
		v.Uuid = testUUID(0)
	}
	c := putCommand(b, key, newObject(key, size), written, nil)
	if step == 5 && len(entries) > 0 {
		e := rapid.SampledFrom(entries).Draw(t, "version")
		key, v = e.Key, proto.CloneOf(pairing.VersionOf(e.Row))
		v.Lock, v.Tags = nil, []*metapb.Pair{{Name: "tag", Value: key}}
	}
	if step <= 5 {
		c.Op = &metapb.Command_AmendReplica{AmendReplica: &metapb.AmendReplica{Bucket: b, Key: key, Remove: step == 5 && size > 0, Bypass: size == 3}}
	}
	c.Replica = &metapb.Replica{Pair: own.Id, Term: own.Term, Token: own.Token, Turn: 1, Number: uint64(len(w.past)), Version: v}
	return c
}
