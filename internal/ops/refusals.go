package ops

import "strings"

// The error of an operation reaches other nodes and the command line as a kind and a message. The
// functions in this file recognize the refusals that share their kind with others. A type cannot do
// that: the server may run an older release, and the metadata stores some of these messages.

// IsNoSuchVolume reports whether a message is about an unknown node or volume. The status of that
// response is 400 instead of 404, because the CLI of earlier releases relies on it.
func IsNoSuchVolume(message string) bool {
	return strings.HasPrefix(message, "no volume is on a node ") || strings.HasPrefix(message, "there is no volume ")
}

// IsOriginLoss reports whether a message is that with which OriginEnd refuses to lose properties.
func IsOriginLoss(message string) bool { return strings.Contains(message, OriginLacks) }

// DrainObstacle returns the message of a refused NodeDrain without its advice to add a disk.
func DrainObstacle(message string) string {
	why, _, _ := strings.Cut(message, ": add ")
	return why
}
