package policy

import (
	"slices"
	"strings"
)

// keyNames lists the condition keys that policies may name. The keys after the empty line never
// have a value, because minikv has no virtual networks, organizations or access points.
//
// Sources: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html
// and https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html
var keyNames = strings.Fields(`aws:CurrentTime aws:EpochTime aws:MultiFactorAuthAge aws:MultiFactorAuthPresent
	aws:PrincipalAccount aws:PrincipalArn aws:PrincipalIsAWSService aws:PrincipalType aws:Referer
	aws:RequestedRegion aws:ResourceAccount aws:SecureTransport aws:SourceAccount aws:SourceArn aws:SourceIdentity
	aws:SourceIp aws:TagKeys aws:TokenIssueTime aws:UserAgent aws:userid aws:username aws:ViaAWSService
	s3:authType s3:delimiter s3:if-match s3:if-none-match s3:locationconstraint s3:max-keys
	s3:object-lock-legal-hold s3:object-lock-mode s3:object-lock-remaining-retention-days
	s3:object-lock-retain-until-date s3:ObjectCreationOperation s3:prefix s3:RequestObjectTagKeys
	s3:ResourceAccount s3:signatureAge s3:signatureversion s3:TlsVersion s3:versionid
	s3:x-amz-acl s3:x-amz-bucket-namespace s3:x-amz-content-sha256 s3:x-amz-copy-source
	s3:x-amz-grant-full-control s3:x-amz-grant-read s3:x-amz-grant-read-acp s3:x-amz-grant-write
	s3:x-amz-grant-write-acp s3:x-amz-metadata-directive s3:x-amz-object-annotation-directive
	s3:x-amz-object-if-match s3:x-amz-object-ownership s3:x-amz-server-side-encryption
	s3:x-amz-server-side-encryption-aws-kms-key-id s3:x-amz-server-side-encryption-customer-algorithm
	s3:x-amz-storage-class s3:x-amz-website-redirect-location
	ldap:groups ldap:user ldap:username minikv:SelfServiceUser

	aws:AssumedRoot aws:CalledVia aws:CalledViaFirst aws:CalledViaLast aws:ChatbotSourceArn
	aws:Ec2InstanceSourcePrivateIPv4 aws:Ec2InstanceSourceVpc aws:FederatedProvider
	aws:IsMcpServiceAction aws:PrincipalOrgID aws:PrincipalOrgPaths aws:PrincipalServiceName
	aws:PrincipalServiceNamesList aws:ResourceOrgID aws:ResourceOrgPaths
	aws:SourceOrgID aws:SourceOrgPaths aws:SourceOwner aws:SourceVpc aws:SourceVpcArn aws:SourceVpce
	aws:VpceAccount aws:VpceOrgID aws:VpceOrgPaths aws:VpcSourceIp ec2:SourceInstanceARN
	glue:RoleAssumedBy lambda:SourceFunctionArn ssm:SourceInstanceARN s3:AccessGrantScope
	s3:AccessGrantsInstanceArn s3:AccessGrantsLocationScope s3:AccessPointNetworkOrigin
	s3:annotation-prefix s3:DataAccessPointAccount s3:DataAccessPointArn s3:deliverySourceArn
	s3:destinationRegion s3:InventoryAccessibleOptionalFields s3:isReplicationPauseRequest s3:logType
	s3:max-annotation-results s3:object-lock-event-hold s3:object-lock-event-hold-duration-days
	s3:resourceArnBeingAuthorized`)

// tagKeyNames lists the prefixes of the condition keys that end in a tag name.
var tagKeyNames = strings.Fields(`aws:PrincipalTag/ aws:RequestTag/ aws:ResourceTag/ s3:BucketTag/
	s3:ExistingObjectTag/ s3:RequestObjectTag/`)

// knownKeys and tagKeys are keyNames and tagKeyNames in lower case.
var (
	knownKeys = setOf(strings.ToLower(strings.Join(keyNames, " ")))
	tagKeys   = strings.Fields(strings.ToLower(strings.Join(tagKeyNames, " ")))
)

// unsupportedKeys lists the prefixes of the condition keys for bucket tags, whose values are not
// available when an S3 request is authorized. The tags of identities are available.
var unsupportedKeys = []string{"s3:buckettag/", "aws:resourcetag/"}

// Unanswered returns an unsupported condition key, one for bucket tags, that a statement with S3
// actions uses. Such a policy would not work as written. It returns "" if the policy has no such
// key.
func (p *Policy) Unanswered() string {
	for i := range p.statements {
		s := &p.statements[i]
		if s.actions == (actionSet{}) {
			continue
		}
		for _, key := range s.keys(nil) {
			if slices.ContainsFunc(unsupportedKeys, func(u string) bool { return strings.HasPrefix(key, u) }) {
				return key
			}
		}
	}
	return ""
}

// webIdentityClaims lists the token claims that can be condition keys, in the form
// issuer.example/path:sub.
var webIdentityClaims = setOf("sub aud oaud azp amr")

func cutLast(s, sep string) (before, after string, ok bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}

func setOf(lists ...string) map[string]bool {
	set := map[string]bool{}
	for _, l := range lists {
		for _, s := range strings.Fields(l) {
			set[s] = true
		}
	}
	return set
}

// KeyName returns the canonical spelling of a condition key: lower case, except for a tag name
// after the slash. AppendTag compares tag names.
func KeyName(s string) string {
	name, tag, ok := strings.Cut(s, "/")
	if !ok {
		return strings.ToLower(s)
	}
	return strings.ToLower(name) + "/" + tag
}

// KnownKey reports whether policies can use a condition key, given by its KeyName.
func KnownKey(name string) bool {
	if knownKeys[name] {
		return true
	}
	if issuer, claim, ok := cutLast(name, ":"); ok && webIdentityClaims[claim] && strings.Contains(issuer, ".") {
		return true
	}
	for _, t := range tagKeys {
		if len(name) > len(t) && strings.HasPrefix(name, t) {
			return true
		}
	}
	return false
}
