package gateway

import (
	"context"
	"fmt"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

const (
	hiddenPoliciesTimeout = 3 * time.Second
	hiddenPoliciesMax     = 50 // of each kind, to keep the status readable
)

// noteHiddenPolicies names the attachments of built-in policies that are probably wrong. One that
// comes without the account's policy may be intended, so it is only a note.
func (g *Gateway) noteHiddenPolicies(ctx context.Context, st *ops.StatusAnswer) {
	if g.Identities == nil || st.Counts == nil { // the status reports unavailable metadata by itself
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hiddenPoliciesTimeout)
	defer cancel()
	all, err := g.Identities.HiddenAttachments(ctx)
	if err != nil {
		st.Notes = append(st.Notes, "the attachments of built-in policies were not checked: "+errs.Plain(err))
	}
	var doubtful []string
	problems := 0
	for _, a := range all {
		switch {
		case a.Both && problems < hiddenPoliciesMax:
			problems++
			remedy := fmt.Sprintf("minikv policy detach %s --%s %s", a.Builtin, a.Kind, errs.ShellWord(a.Holder))
			st.AddProblem(ops.Problem{
				Code: ops.ProblemPolicyTooWide.Code, Health: ops.ProblemPolicyTooWide.Health, Remedy: remedy,
				Message: fmt.Sprintf("%s %s has the policy %s, and also the built-in one that it replaces, which probably allows too much: run %s",
					a.Kind, a.Holder, a.Own, remedy),
			})
		case !a.Both && len(doubtful) < hiddenPoliciesMax:
			doubtful = append(doubtful, fmt.Sprintf("%s %s has %s, where %s may be meant", a.Kind, a.Holder, a.Builtin, a.Own))
		}
	}
	if len(doubtful) > 0 {
		st.Notes = append(st.Notes, "check these built-in policies, and correct them with minikv policy attach and detach: "+strings.Join(doubtful, "; "))
	}
	if more := len(all) - problems - len(doubtful); more > 0 {
		st.Notes = append(st.Notes, fmt.Sprintf("%d further attachments of built-in policies may be wrong", more))
	}
}
