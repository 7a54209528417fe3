package ldap

import (
	"errors"
	"fmt"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"
)

// permanentError marks an error that minikv itself has found in the settings or in an entry.
type permanentError struct{ error }

func permanentf(format string, args ...any) error { return permanentError{fmt.Errorf(format, args...)} }

// IsPermanent reports whether an error lasts until somebody changes the settings or the directory.
// Any other error may be an outage.
func IsPermanent(err error) bool {
	if _, ok := errors.AsType[permanentError](err); ok || IsOverLimit(err) {
		return true
	}
	return hasCode(err, goldap.LDAPResultInvalidCredentials, goldap.LDAPResultInappropriateAuthentication,
		goldap.LDAPResultStrongAuthRequired, goldap.LDAPResultConfidentialityRequired, goldap.LDAPResultInsufficientAccessRights,
		goldap.LDAPResultUnwillingToPerform, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultReferral)
}

// IsOverLimit reports whether a search has found more entries than the server or minikv allows.
func IsOverLimit(err error) bool {
	return errors.Is(err, goldap.ErrSizeLimitExceeded) || hasCode(err, goldap.LDAPResultSizeLimitExceeded)
}

func hasCode(err error, codes ...uint16) bool {
	result, ok := errors.AsType[*goldap.Error](err)
	return ok && goldap.IsErrorAnyOf(result, codes...)
}

// tlsError adds a remedy to the error of a handshake. It examines the text, because the library
// keeps nothing else of an error of StartTLS.
func tlsError(address string, cause error) error {
	if strings.Contains(cause.Error(), "negative serial number") {
		return permanentf("the certificate of the LDAP server %s has a negative serial number: "+
			"replace it, or start minikv with GODEBUG=x509negativeserial=1", address)
	}
	err := fmt.Errorf("TLS with the LDAP server %s failed (check ldap.tls and ldap.ca): %w", address, cause)
	if strings.Contains(cause.Error(), "x509: ") || hasCode(cause, goldap.LDAPResultProtocolError) {
		return permanentError{err}
	}
	return err
}
