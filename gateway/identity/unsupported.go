package identity

import "minikv/proto/metapb"

// unsupportedFeatureActions cover IAM features that minikv lacks, such as SSH keys and MFA devices.
// They report that no such items exist, because tools like Terraform list them before deleting a
// user and stop on an error.
var unsupportedFeatureActions = []Verb{
	newAction("ListSSHPublicKeys", func(d *Draft, q *struct{ UserName string }) (any, error) {
		return struct {
			SSHPublicKeys []string
			Page
		}{}, d.checkUserExists(q.UserName)
	}),
	newAction("ListSigningCertificates", func(d *Draft, q *struct{ UserName string }) (any, error) {
		return struct {
			Certificates []string
			Page
		}{}, d.checkUserExists(q.UserName)
	}),
	newAction("ListServiceSpecificCredentials", func(d *Draft, q *struct{ UserName string }) (any, error) {
		return struct{ ServiceSpecificCredentials []string }{}, d.checkUserExists(q.UserName)
	}),
	newAction("ListMFADevices", func(d *Draft, q *struct{ UserName string }) (any, error) {
		return struct {
			MFADevices []string
			Page
		}{}, d.checkUserExists(q.UserName)
	}),
	newAction("ListVirtualMFADevices", func(d *Draft, _ *struct{}) (any, error) {
		return struct {
			VirtualMFADevices []string
			Page
		}{}, d.authorizeAccountWide()
	}),
	newAction("ListAccountAliases", func(d *Draft, _ *struct{}) (any, error) {
		return struct {
			AccountAliases []string
			Page
		}{}, d.authorizeAccountWide()
	}),
}

// checkUserExists authorizes the action on the named user and checks that the user exists.
func (d *Draft) checkUserExists(name string) error {
	_, err := d.findOrSelf(name)
	return err
}

// authorizeAccountWide authorizes an action that names no particular resource.
func (d *Draft) authorizeAccountWide() error {
	// The empty query refreshes the caller's cached permissions.
	if _, err := d.query(&metapb.IdentitiesQuery{}); err != nil {
		return err
	}
	return d.May("*")
}
