package metacmd

import (
	"slices"

	"minikv/proto/metapb"
)

// Of returns the row of a command. Some columns depend on the command's fields. Of does not
// allocate, because it runs several times for each write.
func Of(c *metapb.Command) Row {
	switch op := c.Op.(type) {
	// Objects
	case *metapb.Command_PutObject:
		return Row{
			FullDisk:    Refused,
			Weight:      1,
			Bucket:      op.PutObject.GetBucket(),
			FromPrimary: true,
			keys:        writes(op.PutObject.GetKey()),
		}
	case *metapb.Command_CopyObject:
		return Row{
			FullDisk: Refused,
			Weight:   1,
			Bucket:   op.CopyObject.GetBucket(),
			keys:     copiesTo(op.CopyObject.GetKey()),
		}
	case *metapb.Command_RenameObject:
		return Row{
			FullDisk: Refused,
			Weight:   1,
			Bucket:   op.RenameObject.GetBucket(),
			keys:     copiesTo(op.RenameObject.GetKey()),
		}
	case *metapb.Command_DeleteObjects:
		return Row{
			FullDisk:     Admitted,
			Weight:       len(op.DeleteObjects.GetKeys()),
			ClientDelete: true,
			Bucket:       op.DeleteObjects.GetBucket(),
			QuotaExempt:  true,
		}
	case *metapb.Command_PutTags:
		return Row{
			FullDisk: admittedIf(len(op.PutTags.GetTags()) == 0),
			Weight:   1,
			Bucket:   op.PutTags.GetBucket(),
			keys:     writes(op.PutTags.GetKey()),
		}
	case *metapb.Command_PutAcl:
		return Row{
			FullDisk: Metered,
			Weight:   1,
			Bucket:   op.PutAcl.GetBucket(),
			keys:     writes(op.PutAcl.GetKey()),
		}
	case *metapb.Command_SetLock:
		return Row{
			FullDisk: Admitted,
			Weight:   1,
			Bucket:   op.SetLock.GetBucket(),
			keys:     writes(op.SetLock.GetKey()),
		}
	case *metapb.Command_Batch:
		return batchRow(op.Batch)
	case *metapb.Command_PackedBatch:
		return Row{
			FullDisk: Refused,
			Weight:   len(op.PackedBatch.GetKeys()),
			Bucket:   op.PackedBatch.GetBucket(),
			keys:     keys{list: op.PackedBatch.GetKeys()},
		}
	case *metapb.Command_Expire:
		return Row{
			FullDisk:    Admitted,
			Weight:      len(op.Expire.GetItems()),
			Bucket:      op.Expire.GetBucket(),
			QuotaExempt: true,
		}
	case *metapb.Command_ExpireDue:
		return Row{FullDisk: Admitted, Weight: 1, QuotaExempt: true}
	case *metapb.Command_DiscardImport:
		return Row{FullDisk: Admitted, Weight: DiscardVersionsMax, QuotaExempt: true}

	// Multipart uploads
	case *metapb.Command_CreateUpload:
		return Row{FullDisk: Refused, Weight: 1, Bucket: op.CreateUpload.GetBucket(), FromPrimary: true}
	case *metapb.Command_PutPart:
		return Row{
			FullDisk:    Refused,
			Weight:      16,
			Bucket:      op.PutPart.GetUpload().GetBucket(),
			FromPrimary: true,
		}
	case *metapb.Command_CopyPart:
		return Row{
			FullDisk: Refused,
			Weight:   16,
			Bucket:   op.CopyPart.GetUpload().GetBucket(),
			keys:     copiesTo(op.CopyPart.GetUpload().GetKey()),
		}
	case *metapb.Command_CompleteUpload:
		return Row{
			FullDisk:    Refused,
			Weight:      128,
			Bucket:      op.CompleteUpload.GetUpload().GetBucket(),
			FromPrimary: true,
			keys:        writes(op.CompleteUpload.GetUpload().GetKey()),
		}
	case *metapb.Command_AbortUpload:
		return Row{FullDisk: Admitted, Weight: 1, FromPrimary: true}
	case *metapb.Command_ReleaseParts:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_PruneCompleted:
		return Row{FullDisk: Admitted, Weight: 1}

	// Buckets
	case *metapb.Command_CreateBucket:
		return Row{FullDisk: Refused, Weight: 1, Load: DisturbsIfNewBucket}
	case *metapb.Command_DeleteBucket:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetBucketConfig:
		return Row{FullDisk: Metered, Weight: 16}
	case *metapb.Command_SetVersioning:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetBucketLock:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetLeadingSlashes:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetStorage:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsAlways}
	case *metapb.Command_SetQuota:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_CountUsage: // counts data that exists already
		return Row{FullDisk: Admitted, Weight: 1, QuotaExempt: true}

	// Soft delete, snapshots and restores
	case *metapb.Command_SetSoftDelete:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_TrimHistory:
		return Row{FullDisk: Admitted, Weight: TrimRowsMax, QuotaExempt: true}
	case *metapb.Command_PurgeHistory:
		return Row{FullDisk: Admitted, Weight: TrimRowsMax}
	case *metapb.Command_SetSnapshot:
		return Row{FullDisk: admittedIf(op.SetSnapshot.GetRemove()), Weight: 1}
	case *metapb.Command_StartRestore:
		return Row{FullDisk: Refused, Weight: 16}
	case *metapb.Command_PutBack:
		return Row{FullDisk: Refused, Weight: len(op.PutBack.GetItems())}
	case *metapb.Command_InterruptRestore:
		return Row{FullDisk: Admitted, Weight: 1}

	// Change feeds, replication and standbys
	case *metapb.Command_OpenFeed:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_TrimFeed:
		return Row{FullDisk: Admitted, Weight: 128}
	case *metapb.Command_ParkChange: // bounded in size, and needed to trim change feeds
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_UpdateReplication: // bounded in size, and needed to trim change feeds
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetPair:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_AmendReplica:
		addsNoTags := op.AmendReplica.GetRemove() || len(c.Replica.GetVersion().GetTags()) == 0
		return Row{FullDisk: admittedIf(addsNoTags), Weight: 1, FromPrimary: true}
	case *metapb.Command_PromoteWithCut:
		return Row{FullDisk: Admitted, Weight: len(op.PromoteWithCut.GetBuckets())}
	case *metapb.Command_CutKeys: // A quota must not keep a promoted bucket unavailable.
		versions := len(op.CutKeys.GetVersions())
		return Row{FullDisk: admittedIf(versions == 0), Weight: 1 + versions, QuotaExempt: true}
	case *metapb.Command_SaveVersions:
		return Row{
			FullDisk: Refused,
			Weight:   len(op.SaveVersions.GetVersions()),
			Bucket:   op.SaveVersions.GetBucket(),
		}

	// Identities, encryption keys and documents of the store
	case *metapb.Command_ChangeIdentity:
		return Row{FullDisk: Metered, Weight: 1}
	case *metapb.Command_SetRing:
		return Row{FullDisk: Metered, Weight: 1}
	case *metapb.Command_Reseal:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_PutDataKey:
		return Row{FullDisk: Refused, Weight: 1}
	case *metapb.Command_SetStoreDocument:
		return Row{FullDisk: Metered, Weight: 1}
	case *metapb.Command_RecordKeyUses:
		return Row{FullDisk: Refused, Weight: 1}
	case *metapb.Command_SetInventory:
		return Row{FullDisk: Refused, Weight: 1}

	// Sessions and workers
	case *metapb.Command_OpenSession:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsNever}
	case *metapb.Command_RenewSession:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsNever}
	case *metapb.Command_ClaimWorker:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsNever}
	case *metapb.Command_AdvanceWorker:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsNever}
	case *metapb.Command_UpdateWorker:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_MoveStaged: // shrinks the metadata
		return Row{FullDisk: Admitted, Weight: len(op.MoveStaged.GetItems())}
	case *metapb.Command_SetConversion: // a conversion watches the free space itself
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_MoveRuns: // a step of a conversion
		return Row{FullDisk: Admitted, Weight: 1 + len(op.MoveRuns.GetMoves())}

	// The cluster, garbage collection and recovery
	case *metapb.Command_CreateCluster:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_RaiseLevel:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_TickEpoch:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_AcceptClock:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_CollectRuns:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_ReportMissing:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_ClearMissing:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_DropUnnamed:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsAlways}
	case *metapb.Command_BeginLoad:
		return Row{FullDisk: Refused, Weight: 1}

	// Volumes, pools and shards
	case *metapb.Command_RegisterVolume:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetVolumeState:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetVolumeWeight:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_SetLoadSteps:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_CreatePool:
		return Row{FullDisk: Refused, Weight: 128, Load: DisturbsAlways}
	case *metapb.Command_DropPool:
		return Row{FullDisk: Admitted, Weight: 128, Load: DisturbsAlways}
	case *metapb.Command_SetReplication:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsAlways}
	case *metapb.Command_SetRebalance:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_JoinShard:
		return Row{FullDisk: Admitted, Weight: 1, Load: DisturbsAlways}
	case *metapb.Command_FlipShard:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_CancelJoin:
		return Row{FullDisk: Admitted, Weight: 1}
	case *metapb.Command_ReleaseShard:
		return Row{FullDisk: Admitted, Weight: 1}
	}
	return Row{FullDisk: Unclassified, Weight: 1}
}

// batchRow returns the row of a Batch, which depends on its operations.
func batchRow(batch *metapb.Batch) Row {
	ops := batch.GetOps()
	row := Row{
		FullDisk:     admittedIf(!slices.ContainsFunc(ops, storesData)),
		Weight:       len(ops),
		ClientDelete: true,
		keys:         keys{batch: ops},
	}
	if slices.ContainsFunc(ops, isWrite) { // a standby answers a batch of gets
		row.Bucket = batch.GetBucket()
	}
	return row
}

func storesData(op *metapb.BatchOp) bool { return op.GetPut() != nil || op.GetMove() != nil }

func isWrite(op *metapb.BatchOp) bool { return !op.GetGet() }

func admittedIf(addsNoData bool) Admission {
	if addsNoData {
		return Admitted
	}
	return Refused
}
