package meta

import (
	"encoding/binary"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Limits of gateway sessions.
const (
	// OutstandingMax limits how far a command's sequence number may be above the lowest outstanding
	// one of its session.
	OutstandingMax    = 4096
	sessionsMax       = 16384 // open sessions; a gateway opens one at each start
	sessionIdleEpochs = 2     // epochs that a session survives without a command
)

// session is the cached state of a gateway's session, which makes retries of its commands
// idempotent (M2).
type session struct {
	id  [idLen]byte
	row metapb.SessionRow
	// highest is the highest sequence number with a recorded result. It may be below row.Lowest.
	highest uint64
	dirty   bool // listed in Machine.dirtySessions
}

// enterSession returns the session of the command, or nil if the command has none. If it returns a
// result, the command must not run. That result is either the recorded one of an earlier attempt
// (M2), or an errs.UnknownSession refusal, which is not recorded.
func (m *Machine) enterSession(t *txn) (*session, *metapb.Result, error) {
	c := t.c
	if len(c.Session) == 0 || c.GetOpenSession() != nil {
		return nil, nil, nil
	}
	s, err := m.session(t, c.Session)
	if err != nil {
		return nil, nil, err
	}
	if s == nil {
		return nil, unknownSession(t, "the session has ended or never was"), nil
	}
	if c.GetRenewSession() != nil {
		return s, nil, nil
	}
	lowest := s.lowestAfter(c)
	switch {
	case c.Sequence < s.row.Lowest:
		return nil, unknownSession(t, "the answer to this sequence is forgotten"), nil
	case c.Sequence-lowest >= OutstandingMax:
		return nil, unknownSession(t, "too many outstanding sequences"), nil
	case c.Sequence > s.highest:
		return s, nil, nil
	}
	r := new(metapb.Result)
	found, err := load(t.b, resultKey(c.Session, c.Sequence), r)
	if !found || err != nil {
		return s, nil, err
	}
	return nil, r, nil
}

func unknownSession(t *txn, msg string) *metapb.Result {
	return &metapb.Result{Index: t.index, Kind: uint32(errs.UnknownSession), Message: msg, Failed: true}
}

// lowestAfter returns the session's lowest outstanding sequence number after the command c. Results
// below it are deleted.
func (s *session) lowestAfter(c *metapb.Command) uint64 {
	lowest := c.LowestOutstanding
	if c.GetRenewSession() == nil {
		lowest = min(lowest, c.Sequence)
	}
	return max(s.row.Lowest, lowest)
}

// leaveSession records the result of a command, deletes the results that the gateway no longer
// needs, and renews the session.
func (m *Machine) leaveSession(t *txn, s *session, res *metapb.Result) error {
	if s == nil || m.sessions[s.id] != s { // the command itself may have ended the session
		return nil
	}
	c := t.c
	lowest := s.lowestAfter(c)
	for q := s.row.Lowest; q < lowest && q <= s.highest; q++ {
		if err := t.b.Delete(resultKey(s.id[:], q)); err != nil {
			return err
		}
	}
	if s.row.Lowest != lowest || s.row.RenewedEpoch != m.cluster.Epoch {
		s.row.Lowest, s.row.RenewedEpoch = lowest, m.cluster.Epoch
		m.markSessionDirty(s)
	}
	if c.GetRenewSession() != nil {
		res.Value = &metapb.Result_Cluster{Cluster: m.cluster}
		return nil
	}
	s.highest = max(s.highest, c.Sequence)
	return setRow(t.b, resultKey(s.id[:], c.Sequence), res)
}

func (m *Machine) markSessionDirty(s *session) {
	if !s.dirty {
		s.dirty = true
		m.dirtySessions = append(m.dirtySessions, s)
	}
}

// session returns the session with the given ID from the cache or the database, or nil if there is
// none.
func (m *Machine) session(t *txn, id []byte) (*session, error) {
	if len(id) != idLen {
		return nil, nil
	}
	if s := m.sessions[[idLen]byte(id)]; s != nil {
		return s, nil
	}
	s := &session{id: [idLen]byte(id)}
	found, err := load(t.b, sessionKey(id), &s.row)
	if err != nil || !found {
		return nil, err
	}
	if s.highest, err = t.highestResult(id); err != nil {
		return nil, err
	}
	m.sessions[s.id] = s
	return s, nil
}

func (t *txn) highestResult(id []byte) (highest uint64, err error) {
	prefix := tableKey(tableResults, id)
	it, err := t.b.Iter(prefix, prefixEnd(prefix))
	if err != nil {
		return 0, err
	}
	if it.Last() {
		highest = binary.BigEndian.Uint64(it.Key()[len(prefix):])
	}
	return highest, it.Close()
}

// forgetSession removes an ended session from the cache.
func (m *Machine) forgetSession(id [idLen]byte) {
	s := m.sessions[id]
	if s == nil {
		return
	}
	delete(m.sessions, id)
	for i, d := range m.dirtySessions {
		if d == s {
			m.dirtySessions = append(m.dirtySessions[:i], m.dirtySessions[i+1:]...)
			break
		}
	}
}

func (t *txn) openSession(op *metapb.OpenSession, res *metapb.Result) error {
	if len(op.Id) != idLen {
		return refuse(errs.Invalid, "a session id has %d bytes", idLen)
	}
	cluster := t.m.cluster
	res.Value = &metapb.Result_Cluster{Cluster: cluster}
	key := sessionKey(op.Id)
	if found, err := t.load(key, new(metapb.SessionRow)); found || err != nil {
		return err
	}
	if t.m.stats.Sessions >= sessionsMax {
		return refuse(errs.LimitExceeded, "%d sessions are open", sessionsMax)
	}
	t.stats.sessions++
	return t.store(key, &metapb.SessionRow{RenewedEpoch: cluster.Epoch, OpenedEpoch: cluster.Epoch})
}

// endIdleSessions ends the sessions that were last renewed more than sessionIdleEpochs before the
// given epoch. It deletes their results one by one instead of as a range, since a session has at
// most OutstandingMax of them. Once it has removed sessionRowsMax rows, it leaves the remaining
// sessions to a later epoch.
func (t *txn) endIdleSessions(epoch uint64) error {
	return scanTable(t.b, []byte{tableSessions}, func(key, value []byte) (bool, error) {
		if len(t.pending) >= sessionRowsMax && t.follows(enforcesLimits) {
			return false, nil
		}
		id := [idLen]byte(key[1:])
		row := new(metapb.SessionRow)
		if err := decodeRow(value, row); err != nil {
			return false, err
		}
		if s := t.m.sessions[id]; s != nil {
			// The cache may be newer than the row, which is only written at the end of the entry.
			row.RenewedEpoch = s.row.RenewedEpoch
		}
		if row.RenewedEpoch+sessionIdleEpochs >= epoch {
			return true, nil
		}
		t.remove(sessionKey(id[:]))
		t.endedSessions = append(t.endedSessions, id)
		t.stats.sessions--
		return true, scanTable(t.b, tableKey(tableResults, id[:]), func(key, _ []byte) (bool, error) {
			t.remove(append([]byte(nil), key...))
			return true, nil
		})
	})
}
