package identity

import "minikv/proto/metapb"

// Tools look for these before they delete a user, and would not go on without an
// answer: there are none.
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
	newAction("GetLoginProfile", noLogin),
	newAction("DeleteLoginProfile", noLogin),
}

// checkUserExists asks whether the caller may ask about a user, and whether there is one.
func (d *Draft) checkUserExists(name string) error {
	_, err := d.findOrSelf(name)
	return err
}

// authorizeAccountWide asks whether the caller may ask about the whole account.
func (d *Draft) authorizeAccountWide() error {
	if _, err := d.query(&metapb.IdentitiesQuery{}); err != nil { // tells whether the caller's rights are others
		return err
	}
	return d.May("*")
}

func noLogin(d *Draft, q *struct{ UserName string }) (any, error) {
	if err := d.checkUserExists(q.UserName); err != nil {
		return nil, err
	}
	return nil, fail(NoSuchEntity, "Login Profile for User %s cannot be found.", q.UserName)
}
