package repair

import "minikv/coordinator/upkeep"

// Metadata is the coordinator's state machine, as its leader sees it.
//
// Deprecated: Use [upkeep.Metadata].
type Metadata = upkeep.Metadata
