package object

import "time"

// LateReplicaWait is how long a replica may stay on its way after its write had a quorum. Until
// then, repair copies nothing for it and the status does not count it as missing. Afterwards, its
// gateway no longer begins to send it.
const LateReplicaWait = 30 * time.Second
