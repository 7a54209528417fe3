package main

// This file has the descriptions of the admin API's identity operations. Their fields come from the
// code, and generating the page fails if an operation is missing here.

// verb is an operation of package identity, with its path below /admin/v1/ and its description.
type verb struct{ path, description string }

const extension = " Not part of AWS's API."

var verbSections = []struct {
	title, intro string
	verbs        []verb
}{
	{"Users", "The operations under `/admin/v1/iam/` act on the caller's account and have the names and fields " +
		"of AWS's IAM API. The caller needs permission for the IAM action of the same name, such as " +
		"`iam:CreateUser`. Lists return up to `MaxItems` " +
		"entries (100 by default, at most 1000); while `IsTruncated` is true, pass the returned `Marker` " +
		"to get the next page.", []verb{
		{"iam/CreateUser", "Creates a user, without access keys or policies."},
		{"iam/GetUser", "Returns a user, or the caller if `UserName` is empty."},
		{"iam/ListUsers", "Lists the users."},
		{"iam/UpdateUser", "Changes the name or path of a user."},
		{"iam/UpdateUserStatus", "Enables (`Active`) or disables (`Inactive`) a user. All access keys of a disabled user are " +
			"rejected." + extension},
		{"iam/DeleteUser", "Deletes a user. The extension `Force` also deletes its access keys, policies and group " +
			"memberships."},
	}},
	{"Access keys", "An empty `UserName` means the caller.", []verb{
		{"iam/CreateAccessKey", "Creates an access key. The secret is returned only once. As extensions, `PolicyDocument` " +
			"restricts the key and `DurationSeconds` makes it expire."},
		{"iam/ListAccessKeys", "Lists the access keys of a user."},
		{"iam/UpdateAccessKey", "Enables (`Active`) or disables (`Inactive`) an access key. The store's root can name another account in `AccountName`."},
		{"iam/DeleteAccessKey", "Deletes an access key. The store's root can name another account in `AccountName`."},
		{"iam/GetAccessKeyLastUsed", "Returns the user of an access key and its last use, which can lag by an hour. " +
			"The store's root also finds the keys of other accounts."},
		{"iam/ListAllAccessKeys", "Lists the access keys of the account with their owners and last uses, or for the store's root " +
			"those of all accounts." + extension},
	}},
	{"Groups", "", []verb{
		{"iam/CreateGroup", "Creates a group."},
		{"iam/GetGroup", "Returns a group and its members."},
		{"iam/ListGroups", "Lists the groups."},
		{"iam/UpdateGroup", "Changes the name or path of a group."},
		{"iam/DeleteGroup", "Deletes a group. The extension `Force` also removes its members and policies from it."},
		{"iam/AddUserToGroup", "Adds a user to a group."},
		{"iam/RemoveUserFromGroup", "Removes a user from a group."},
		{"iam/ListGroupsForUser", "Lists the groups of a user."},
	}},
	{"Roles", "", []verb{
		{"iam/CreateRole", "Creates a role with a trust policy. `MaxSessionDuration` is 3600 (the default) to 43200 " +
			"seconds."},
		{"iam/GetRole", "Returns a role."},
		{"iam/ListRoles", "Lists the roles."},
		{"iam/UpdateRole", "Changes the description or the maximum session duration of a role."},
		{"iam/UpdateRoleDescription", "Changes the description of a role."},
		{"iam/UpdateAssumeRolePolicy", "Replaces the trust policy of a role."},
		{"iam/DeleteRole", "Deletes a role and revokes its sessions. The extension `Force` also removes its policies from " +
			"it."},
	}},
	{"Managed policies", "A policy document is a string that contains JSON. `PolicyArn` also accepts the name of a " +
		"policy.", []verb{
		{"iam/CreatePolicy", "Creates a managed policy."},
		{"iam/PutPolicy", "Creates a managed policy, or adds a new default version to it and drops the oldest one if there " +
			"are five." + extension},
		{"iam/GetPolicy", "Returns a managed policy, without its document."},
		{"iam/ListPolicies", "Lists the managed policies. `Scope` is `All`, `AWS` (built-in) or `Local`."},
		{"iam/DeletePolicy", "Deletes a managed policy that is not attached. The extension `Force` also deletes all its " +
			"versions."},
		{"iam/CreatePolicyVersion", "Adds a version to a managed policy, which can have up to five."},
		{"iam/GetPolicyVersion", "Returns a version of a managed policy, with its document."},
		{"iam/ListPolicyVersions", "Lists the versions of a managed policy."},
		{"iam/SetDefaultPolicyVersion", "Selects the version of a managed policy that is in effect."},
		{"iam/DeletePolicyVersion", "Deletes a version other than the default one."},
		{"iam/AttachUserPolicy", "Attaches a managed policy to a user."},
		{"iam/AttachGroupPolicy", "Attaches a managed policy to a group."},
		{"iam/AttachRolePolicy", "Attaches a managed policy to a role."},
		{"iam/DetachUserPolicy", "Detaches a managed policy from a user."},
		{"iam/DetachGroupPolicy", "Detaches a managed policy from a group."},
		{"iam/DetachRolePolicy", "Detaches a managed policy from a role."},
		{"iam/ListAttachedUserPolicies", "Lists the managed policies attached to a user."},
		{"iam/ListAttachedGroupPolicies", "Lists the managed policies attached to a group."},
		{"iam/ListAttachedRolePolicies", "Lists the managed policies attached to a role."},
		{"iam/ListEntitiesForPolicy", "Lists the users, groups and roles that a managed policy is attached to."},
		{"iam/CheckPolicy", "Validates `PolicyDocument` without storing it, and decides `Checks` by that policy alone. `Kind` is " +
			"`identity` (the default), `bucket` or `trust`. `Bucket` is the bucket that a bucket policy is meant for. `Principal` " +
			"sends the tested requests: the ARN of a user or role, and for a bucket or trust policy also `anonymous` (the " +
			"default), `owner` or an account ID. A bucket policy can also be tested as `logging.s3.amazonaws.com`. " +
			"With `PolicySourceArn` instead of a document, it decides `Checks` for that " +
			"existing user, group or role, which requires `iam:SimulatePrincipalPolicy`; nothing else requires a permission. " +
			"`Vocabulary` adds the known actions, condition keys and operators." + extension},
		{"iam/SimulatePrincipalPolicy", "Returns the decision that requests of a user, group or role would get. Unlike on AWS, the bucket's " +
			"policy, ACL and owner are evaluated too."},
	}},
	{"Inline policies", "", []verb{
		{"iam/PutUserPolicy", "Creates or replaces an inline policy of a user."},
		{"iam/PutGroupPolicy", "Creates or replaces an inline policy of a group."},
		{"iam/PutRolePolicy", "Creates or replaces an inline policy of a role."},
		{"iam/GetUserPolicy", "Returns an inline policy of a user."},
		{"iam/GetGroupPolicy", "Returns an inline policy of a group."},
		{"iam/GetRolePolicy", "Returns an inline policy of a role."},
		{"iam/ListUserPolicies", "Lists the names of the inline policies of a user."},
		{"iam/ListGroupPolicies", "Lists the names of the inline policies of a group."},
		{"iam/ListRolePolicies", "Lists the names of the inline policies of a role."},
		{"iam/DeleteUserPolicy", "Deletes an inline policy of a user."},
		{"iam/DeleteGroupPolicy", "Deletes an inline policy of a group."},
		{"iam/DeleteRolePolicy", "Deletes an inline policy of a role."},
	}},
	{"OpenID Connect providers", "", []verb{
		{"iam/CreateOpenIDConnectProvider", "Registers an OpenID Connect (OIDC) issuer. `Url` must equal the `iss` claim of its tokens."},
		{"iam/GetOpenIDConnectProvider", "Returns an OIDC provider."},
		{"iam/ListOpenIDConnectProviders", "Lists the OIDC providers."},
		{"iam/DeleteOpenIDConnectProvider", "Deletes an OIDC provider."},
		{"iam/AddClientIDToOpenIDConnectProvider", "Adds a client ID (audience) to an OIDC provider."},
		{"iam/RemoveClientIDFromOpenIDConnectProvider", "Removes a client ID from an OIDC provider."},
		{"iam/UpdateOpenIDConnectProviderThumbprint", "Replaces the thumbprints stored with an OIDC provider."},
	}},
	{"Tags", "", []verb{
		{"iam/TagUser", "Adds or replaces tags of a user."},
		{"iam/TagRole", "Adds or replaces tags of a role."},
		{"iam/TagPolicy", "Adds or replaces tags of a managed policy."},
		{"iam/TagOpenIDConnectProvider", "Adds or replaces tags of an OIDC provider."},
		{"iam/UntagUser", "Removes tags from a user."},
		{"iam/UntagRole", "Removes tags from a role."},
		{"iam/UntagPolicy", "Removes tags from a managed policy."},
		{"iam/UntagOpenIDConnectProvider", "Removes tags from an OIDC provider."},
		{"iam/ListUserTags", "Lists the tags of a user."},
		{"iam/ListRoleTags", "Lists the tags of a role."},
		{"iam/ListPolicyTags", "Lists the tags of a managed policy."},
		{"iam/ListOpenIDConnectProviderTags", "Lists the tags of an OIDC provider."},
	}},
	{"Accounts", "All but `GetAccountSummary` require root credentials.", []verb{
		{"iam/CreateAccount", "Creates an account (tenant) and an access key for its root user." + extension},
		{"iam/ListAccounts", "Lists the accounts." + extension},
		{"iam/CreateAccountAccessKey", "Creates another access key for an account's root user." + extension},
		{"iam/UpdateAccountStatus", "Suspends an account (`Inactive`), or ends its suspension (`Active`)." + extension},
		{"iam/DeleteAccount", "Deletes an account that has no buckets, users, groups, roles, policies or OIDC providers." + extension},
		{"iam/GetAccountSummary", "Returns the number of users, groups, roles, policies and providers in the caller's account, and " +
			"their limits."},
	}},
	{"IAM features that minikv lacks", "Tools such as Terraform call these operations before they delete a user or role.", []verb{
		{"iam/ListAccountAliases", "Always returns an empty list."},
		{"iam/ListInstanceProfilesForRole", "Always returns an empty list."},
		{"iam/ListMFADevices", "Always returns an empty list."},
		{"iam/ListVirtualMFADevices", "Always returns an empty list."},
		{"iam/ListSSHPublicKeys", "Always returns an empty list."},
		{"iam/ListServiceSpecificCredentials", "Always returns an empty list."},
		{"iam/ListSigningCertificates", "Always returns an empty list."},
	}},
	{"Passwords", "A password signs in to the web console, and never signs a request. It has 8 to 128 characters.", []verb{
		{"iam/CreateLoginProfile", "Gives a user a password, and attaches the policy `IAMUserSelfService`."},
		{"iam/GetLoginProfile", "Shows when a user got a password, and whether it must be reset."},
		{"iam/UpdateLoginProfile", "Replaces a user's password, which ends the sessions that began with it, or requires a reset."},
		{"iam/DeleteLoginProfile", "Removes a user's password, and the policy that came with it."},
		{"iam/ChangePassword", "Changes the caller's own password."},
	}},
	{"Temporary credentials (STS)", "`DurationSeconds` is at least 900. `Policy` and `PolicyArns` are session policies, which " +
		"restrict the credentials.", []verb{
		{"sts/AssumeRole", "Returns temporary credentials for a role, valid for one hour by default. Without `RoleArn`, the " +
			"credentials have the caller's own permissions, as on MinIO."},
		{"sts/AssumeRoleWithLDAPIdentity", "Exchanges the password of an LDAP user for temporary credentials. At the S3 port, it needs no signature."},
		{"sts/AssumeRoleWithWebIdentity", "Exchanges an OpenID Connect token for temporary credentials of a role."},
		{"sts/GetSessionToken", "Returns temporary credentials with the caller's own permissions, valid for 12 hours by default " +
			"and at most 36."},
		{"sts/GetCallerIdentity", "Returns the ARN and the account of the caller."},
	}},
	{"Own access and presigned URLs", "These operations require no permission, and are not part of AWS's API.", []verb{
		{"iam/ListAccessibleBuckets", "Lists the buckets whose names start with `Prefix` and in which the caller may list, read or " +
			"write something, including those that other accounts share with it. With `s3:ListAllMyBuckets`, it also lists " +
			"all other buckets of the account. A bucket that the caller can use only because it is public is left out, unless " +
			"one of the caller's policies or `Prefix` spells out its name."},
		{"iam/CheckPermissions", "Decides up to 1,000 requests of the caller without doing them. An action on objects without a " +
			"key asks about any key of the bucket, and the key of a listing is its prefix. Global condition keys (`aws:`) have " +
			"the values of this request. A bucket that does not exist counts as one of the caller's account without a policy. " +
			"ACLs and tags of objects are not evaluated."},
		{"sts/Presign", "Returns a presigned URL for an object at `Endpoint`, the URL of the S3 API. `Method` is `GET` (the default) " +
			"or `PUT`. `DurationSeconds` is at most 604,800 (7 days); the default is one hour. `Download` makes browsers save " +
			"the object. The request fails if the caller may not do what the URL does. The URL expires no later than the " +
			"caller's access key or temporary credentials. For a console sign-in by access key, that key signs it. " +
			"After single sign-on to the console, a `GET` URL can outlast the session."},
	}},
	{"Usage and quotas", "", []verb{
		{"usage/ListUsage", "Lists the size, object count and quota of the account's buckets whose names start with " +
			"`Prefix`. Root can select another account with `AccountName`, or all accounts with `All`."},
		{"usage/PutQuota", "Sets the quota of either a bucket or, for root only, an account. A limit of 0 means no limit."},
	}},
	{"KMS keys", "These operations manage the account's keys for SSE-KMS. `KeyId` is the ID, name or ARN of a " +
		"key. Keys cannot be deleted.", []verb{
		{"kms/CreateKey", "Creates a KMS key."},
		{"kms/DescribeKey", "Returns a KMS key."},
		{"kms/ListKeys", "Lists the KMS keys."},
		{"kms/EnableKey", "Enables a disabled KMS key."},
		{"kms/DisableKey", "Disables a KMS key for both writing and reading."},
	}},
	{"Key ring", "The key ring encrypts the secrets that are stored in the metadata. These operations require " +
		"root credentials.", []verb{
		{"keyring/GetKeyring", "Returns the keys of the ring, and whether this gateway can unlock them."},
		{"keyring/RotateKeyring", "Creates a new key and re-encrypts the stored secrets with it. `Lost` also rotates a ring that " +
			"cannot be unlocked, and abandons its secrets."},
		{"keyring/UnlockKeyring", "Unlocks the ring with `Secret`, which is a previous `cluster-secret` or the contents of a " +
			"previous `ring.key`."},
	}},
}
