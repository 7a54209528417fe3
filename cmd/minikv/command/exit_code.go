package command

import (
	"errors"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/transfer"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// exitCoder is an error that chooses the exit code of its command.
type exitCoder interface {
	// ExitCode returns the code, or 0 to leave the choice to errors of later ranks.
	ExitCode() (int, exitRank)
}

// exitRank decides between errors that are joined or wrap one another. The earliest rank wins, and
// within a rank, the error that errors.As would find.
type exitRank int

const (
	// These commands have rules of their own for the errors that they wrap.
	rankBench exitRank = iota
	rankRepository
	rankObject

	rankUsage
	rankResult // the command ran, but found problems or left work undone
	rankHealth // the state of the store
	rankCount
)

// exitCode returns the exit code for the error of a command.
func exitCode(err error) int {
	if err == nil {
		return ExitOK
	}
	codes := map[exitRank]int{}
	errs.Walk(err, func(e exitCoder) {
		code, rank := e.ExitCode()
		if _, taken := codes[rank]; !taken {
			codes[rank] = code
		}
	})
	for rank := range rankCount {
		if codes[rank] != 0 {
			return codes[rank]
		}
	}
	return causeCode(err)
}

// causeCode returns the exit code for an error of a server, the network or another package.
func causeCode(err error) int {
	if answer, ok := errors.AsType[*client.Error](err); ok {
		return answerCode(answer)
	}
	switch {
	case errors.As(err, new(storeError)) && transfer.Status(err) != 0:
		return statusCode(transfer.Status(err))
	case client.Unreachable(err), doctorUnavailable(err):
		return ExitUnavailable
	case errs.Is(err, errs.StorageFull):
		return ExitFull
	case errs.Is(err, errs.AccessDenied):
		return ExitDenied
	}
	return ExitError
}

func answerCode(answer *client.Error) int {
	switch {
	case answer.Code == "QuotaExceeded":
		return ExitFull
	case answer.Code == "LDAPMisconfigured": // Release e603bd8 answers 503.
		return ExitUnavailable
	case answer.Status == 400 && ops.IsNoSuchVolume(answer.Message):
		return ExitNotFound
	}
	return statusCode(answer.Status)
}

func statusCode(status int) int {
	switch status {
	case 404:
		return ExitNotFound
	case 412:
		return ExitPrecondition
	case 401, 403:
		return ExitDenied
	case 502, 503, 504:
		return ExitUnavailable
	case 507:
		return ExitFull
	}
	return ExitError
}
