package identity

import "cmp"

// CheckUser refuses what no user can have. Settings are checked so before there is a store.
func CheckUser(name, accessKey, secret string) error {
	return cmp.Or(checkName("UserName", name, nameMax), checkChosenCredentials(accessKey, secret))
}

// CheckGroup likewise.
func CheckGroup(name string) error { return checkName("GroupName", name, longNameMax) }

// CheckPolicy likewise.
func CheckPolicy(name, document string) error {
	return cmp.Or(checkName("PolicyName", name, longNameMax), checkPolicy(document))
}
