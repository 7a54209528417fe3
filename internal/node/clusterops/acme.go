package clusterops

import (
	"fmt"
	"time"

	"minikv/internal/certs"
	"minikv/internal/node/acme"
	"minikv/internal/ops"
)

// ACMEReporter is implemented by a View whose node may get its certificate by ACME.
type ACMEReporter interface {
	ACME() *acme.Status // nil if ACME is off
}

// describeACME reports the first failed attempt to get a certificate, which leaves the operator a
// third of the lifetime of the one in use.
func describeACME(a *ops.StatusAnswer, v View) {
	reporter, ok := v.(ACMEReporter)
	if !ok || reporter.ACME() == nil {
		return
	}
	s, now := reporter.ACME(), time.Now()
	next := s.Next.UTC().Format("2006-01-02 15:04:05 MST")
	inUse := describeCertificateInUse(s, now)
	if s.Unsaved != nil {
		addACMEProblem(a, "cannot store the certificate for %s, so a restart may need a new one: %v", s.Subject, s.Unsaved)
	}
	switch {
	case s.Failure != "":
		addACMEProblem(a, "cannot get a certificate for %s (%s; next attempt at %s): %s", s.Subject, inUse, next, s.Failure)
	case now.After(s.NotAfter):
		addACMEProblem(a, "waiting for a certificate for %s (%s)", s.Subject, inUse)
	case now.After(s.Next):
		a.Notes = append(a.Notes, fmt.Sprintf("getting a new certificate for %s (%s)", s.Subject, inUse))
	default:
		a.Notes = append(a.Notes, fmt.Sprintf("the certificate for %s will be renewed at %s (%s)", s.Subject, next, inUse))
	}
}

func describeCertificateInUse(s *acme.Status, now time.Time) string {
	switch {
	case s.NotAfter.IsZero():
		return "HTTPS does not work yet"
	case now.After(s.NotAfter):
		return "the one in use has expired"
	}
	return "the one in use expires in " + certs.Left(s.NotAfter.Sub(now))
}

func addACMEProblem(a *ops.StatusAnswer, format string, args ...any) {
	kind := ops.ProblemACMEFailing
	a.AddProblem(ops.Problem{Code: kind.Code, Health: kind.Health, Message: fmt.Sprintf(format, args...)})
}
