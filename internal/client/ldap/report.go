package ldap

import (
	"encoding/binary"
	"encoding/json"
	"strings"
)

const (
	roundBytes = 8
	// detailsBytesMax keeps a report within the 2,048 bytes of a worker's position.
	detailsBytesMax = 1800
	groupsBytesMax  = 1100 // leaves room for unreadable users
	detailBytesMax  = 280  // JSON needs up to six bytes for each
)

// Report is the result of the last complete round of the Worker, which stores it as its position.
type Report struct {
	Round       uint64   `json:"-"`
	WithoutUUID int      `json:"without_uuid,omitempty"` // the number of users whose entries show no UUID
	Unreadable  int      `json:"unreadable,omitempty"`   // the number of users who could not be read
	Details     []string `json:"details,omitempty"`      // the names and errors of the first of those
	Referral    string   `json:"referral,omitempty"`     // see Conn.Referral

	Groups       int      `json:"groups,omitempty"`        // the number of groups with policies whose members were not found
	GroupDetails []string `json:"group_details,omitempty"` // the names and states of the first of those
	GroupMistake bool     `json:"group_mistake,omitempty"` // settings or access rules are the cause for one of them
}

// AddGroup counts a group whose members were not found, and reports whether its name fits.
func (r *Report) AddGroup(dn string, state GroupState) bool {
	r.Groups++
	if state == GroupHidden || state == GroupExcluded {
		r.GroupMistake = true
	}
	r.GroupDetails = append(r.GroupDetails, shorten(dn)+" "+string(state))
	if len(r.Position()) > groupsBytesMax {
		r.GroupDetails = r.GroupDetails[:len(r.GroupDetails)-1]
		return false
	}
	return true
}

// SetReferral records a referral. Call it before AddUnreadable, which fills the remaining room.
func (r *Report) SetReferral(url string) { r.Referral = shorten(url) }

func shorten(detail string) string {
	return strings.ToValidUTF8(detail[:min(len(detail), detailBytesMax)], "")
}

// AddUnreadable counts a user who could not be read, and keeps the detail if there is room.
func (r *Report) AddUnreadable(detail string) {
	r.Unreadable++
	r.Details = append(r.Details, shorten(detail))
	if len(r.Position()) > detailsBytesMax {
		r.Details = r.Details[:len(r.Details)-1]
	}
}

// Position encodes the report. It begins with the round, because a position must never fall.
func (r *Report) Position() []byte {
	text, _ := json.Marshal(r) // numbers and strings cannot fail
	return append(binary.BigEndian.AppendUint64(nil, r.Round), text...)
}

// ParseReport decodes the position of the Worker, which is empty before the first round.
func ParseReport(position []byte) (r Report) {
	if len(position) < roundBytes {
		return r
	}
	r.Round = binary.BigEndian.Uint64(position)
	_ = json.Unmarshal(position[roundBytes:], &r) // release e603bd8 stores only the round
	return r
}
