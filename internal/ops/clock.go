package ops

import "time"

// Operations on the trusted time, which decides when objects expire and object locks end.
var (
	ClockShow = newOp[None, ClockAnswer](Spec{
		Name: "clock/show", Kind: Ask, Right: RightServerInfo,
		Description: "Returns the leader's clock and the trusted time.",
	})
	ClockAccept = newOp[ClockAcceptRequest, ClockAnswer](Spec{
		Name: "clock/accept", Kind: Do,
		Description: "Sets the trusted time to the leader's clock.",
	})
)

// ClockAcceptRequest sets the trusted time to the leader's clock.
type ClockAcceptRequest struct {
	Yes bool `json:"yes,omitempty"` // required to move the time forward, which can end retention periods
}

// ClockAnswer has the leader's clock and the trusted time after the operation.
type ClockAnswer struct {
	Leader  time.Time `json:"leader"`            // the leader's wall clock
	Trusted time.Time `json:"trusted,omitzero"`  // the trusted time; absent if there is none yet
	Warning string    `json:"warning,omitempty"` // a problem with the leader's clock, if any
}
