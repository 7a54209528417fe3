package policy

import (
	"slices"
	"strings"
)

// foreignActions lists valid actions of AWS and MinIO, most of which authorize nothing in minikv.
// Lint accepts them because imported policies name them.
var foreignActions = slices.Concat(
	// These S3 actions apply to resources other than buckets and objects.
	prefixed("s3:", strings.Fields(`
		AssociateAccessGrantsIdentityCenter CreateAccessGrant CreateAccessGrantsInstance
		CreateAccessGrantsLocation CreateAccessPoint CreateAccessPointForObjectLambda CreateJob
		CreateMultiRegionAccessPoint CreateStorageLensGroup DeleteAccessGrant
		DeleteAccessGrantsInstance DeleteAccessGrantsInstanceResourcePolicy
		DeleteAccessGrantsLocation DeleteAccessPoint DeleteAccessPointForObjectLambda
		DeleteAccessPointPolicy DeleteAccessPointPolicyForObjectLambda DeleteJobTagging
		DeleteMultiRegionAccessPoint DeleteStorageLensConfiguration
		DeleteStorageLensConfigurationTagging DeleteStorageLensGroup DescribeJob
		DescribeMultiRegionAccessPointOperation DissociateAccessGrantsIdentityCenter
		GetAccessGrant GetAccessGrantsInstance GetAccessGrantsInstanceForPrefix
		GetAccessGrantsInstanceResourcePolicy GetAccessGrantsLocation GetAccessPoint
		GetAccessPointConfigurationForObjectLambda GetAccessPointForObjectLambda
		GetAccessPointPolicy GetAccessPointPolicyForObjectLambda GetAccessPointPolicyStatus
		GetAccessPointPolicyStatusForObjectLambda GetAccountPublicAccessBlock GetDataAccess
		GetJobTagging GetMultiRegionAccessPoint GetMultiRegionAccessPointPolicy
		GetMultiRegionAccessPointPolicyStatus GetMultiRegionAccessPointRoutes
		GetStorageLensConfiguration GetStorageLensConfigurationTagging GetStorageLensDashboard
		GetStorageLensGroup ListAccessGrants ListAccessGrantsInstances ListAccessGrantsLocations
		ListAccessPoints ListAccessPointsForObjectLambda ListCallerAccessGrants ListJobs
		ListMultiRegionAccessPoints ListStorageLensConfigurations ListStorageLensGroups
		PutAccessGrantsInstanceResourcePolicy PutAccessPointConfigurationForObjectLambda
		PutAccessPointPolicy PutAccessPointPolicyForObjectLambda PutAccessPointPublicAccessBlock
		PutAccountPublicAccessBlock PutJobTagging PutMultiRegionAccessPointPolicy
		PutStorageLensConfiguration PutStorageLensConfigurationTagging
		SubmitMultiRegionAccessPointRoutes UpdateAccessGrantsLocation UpdateJobPriority
		UpdateJobStatus UpdateStorageLensGroup`)),
	// MinIO adds these actions to S3.
	prefixed("s3:", strings.Fields(`
		DeleteBucketCors ForceDeleteBucket HeadBucket ListenBucketNotification ListenNotification
		PutObjectFanOut ResetBucketReplicationState`)),
	prefixed(minioPrefix, strings.Fields(`
		AddUserToGroup AttachUserOrGroupPolicy BandwidthMonitor CancelBatchJob ConfigUpdate
		ConsoleLog CreatePolicy CreateServiceAccount CreateUser DataUsageInfo Decommission
		DecommissionPool DeletePolicy DeleteUser DescribeBatchJob DisableGroup DisableUser
		EnableGroup EnableUser ExportBucketMetadata ExportIAM ForceUnlock GenerateBatchJob
		GetBucketQuota GetBucketTarget GetGroup GetPolicy GetUser Heal ImportBucketMetadata
		ImportIAM InspectData KMSCreateKey KMSKeyStatus ListBatchJobs ListGroups
		ListServiceAccounts ListTemporaryAccounts ListTier ListUserPolicies ListUsers OBDInfo
		Profiling Prometheus Rebalance RemoveServiceAccount RemoveUserFromGroup ReplicationDiff
		ServerInfo ServerTrace ServerUpdate ServiceFreeze ServiceRestart ServiceStop
		SetBucketQuota SetBucketTarget SetTier SiteReplicationAdd SiteReplicationDisable
		SiteReplicationInfo SiteReplicationOperation SiteReplicationRemove SiteReplicationResync
		StartBatchJob StorageInfo TopLocksInfo UpdatePolicyAssociation UpdateServiceAccount`)),
	// These actions are not minikv operations, or resemble one closely enough that Lint would report a
	// misspelling.
	strings.Fields(`iam:UpdateGroupStatus kms:Decrypt kms:DeletePolicy kms:Encrypt kms:GenerateDataKey
		kms:GetPolicy kms:ListPolicies kms:SetPolicy sts:AssumeRoot sts:SetSourceIdentity sts:TagSession`),
)

// foreignKeys lists the IAM and STS condition keys that have values in minikv.
var foreignKeys = strings.Fields(`iam:PolicyARN sts:ExternalId sts:RoleSessionName sts:SourceIdentity sts:TransitiveTagKeys`)
