package repair

import "minikv/coordinator/upkeep"

// Metadata is the leader's access to the coordinator's state machine.
//
// Deprecated: Use [upkeep.Metadata].
type Metadata = upkeep.Metadata
