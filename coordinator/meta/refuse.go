package meta

import (
	"fmt"

	"minikv/internal/errs"
)

// refusal is an expected failure of a command or query, such as a failed precondition. Apply turns
// it into the command's result. Every other error stops Apply.
type refusal struct {
	kind errs.Kind
	msg  string
	op   uint32 // index of the refused operation in a batch
}

func (r *refusal) Error() string { return r.kind.String() + ": " + r.msg }

func refuse(kind errs.Kind, format string, args ...any) error {
	return &refusal{kind: kind, msg: fmt.Sprintf(format, args...)}
}

// invariantError returns a fatal error for a violated invariant. It stops Apply, because continuing
// would spread the damage.
func invariantError(format string, args ...any) error {
	return errs.E("meta.Apply", errs.Corrupt, format, args...)
}
