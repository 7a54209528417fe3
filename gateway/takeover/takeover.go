// Package takeover makes a single process take the place of a MinIO server, on its data folder. It
// imports the identities and buckets, and keeps a record of what could not be taken over. Package
// origin then serves and copies the objects. Begin with [Takeover.Finish].
package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/minio/setupimport"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// Folder is the data folder of a MinIO server whose place a single process takes. The first
// start imports its identities and buckets, and makes it the origin of each bucket.
type Folder struct {
	// Open returns a new Deployment each time, which the gateway may close. After the first start it
	// may fail, because the user may have deleted the folder.
	Open func() (*miniofolder.Deployment, error)
	// Prepare is the result of PrepareTakeover in cmd/minikv/transfer.
	Prepare setupimport.Prepare
	// Move removes each key from the folder once it is copied, which ends the way back to MinIO.
	Move bool
	// ShareElsewhere is origin.FolderOptions.ShareElsewhere.
	ShareElsewhere float64
}

// Takeover has the parts of a gateway that a takeover uses.
type Takeover struct {
	Folder     *Folder // nil if the store has not taken the place of a MinIO server
	Origins    *origin.Store
	Objects    *objects.Objects
	Identities *identity.Directory
	Root       func() *iam.Account
	RESTBucket string
	Log        *zap.Logger
	// NewServer returns an S3 server without a listener, and root's key for it.
	NewServer func() (server http.Handler, accessKey, secretKey string)
	// StoreSettings gives a store that has no settings those of MinIO.
	StoreSettings func(context.Context) error
}

// Operations returns the admin operations on the takeover.
func (t *Takeover) Operations() []ops.Handler {
	return []ops.Handler{ops.Handle(ops.OriginLosses, t.takeoverLosses), ops.Handle(ops.OriginUpdate, t.updateFromFolder)}
}

const takeoverDocument = "minio-takeover"

// Record is stored when a takeover begins, and again when it has finished. No client is
// served in between, and it is never repeated afterwards, which would revive what clients deleted.
type Record struct {
	Deployment string `json:"deployment"`
	Finished   bool   `json:"finished"`
	// An interrupted takeover continues only while stateOfFolder returns FolderState.
	FolderState    string `json:"folder_state,omitempty"`
	HasIdentities  bool   `json:"has_identities,omitempty"`
	HasPolicyNames bool   `json:"has_policy_names,omitempty"` // see completePolicyNames
	// HasWholeDenies is set by completeDenies, and NarrowDenies has the digests of the bucket policies
	// that it has left as they were.
	HasWholeDenies bool     `json:"has_whole_denies,omitempty"`
	NarrowDenies   []string `json:"narrow_denies,omitempty"`
	ops.TakeoverLosses
}

// ReadRecord returns the zero record if no takeover has begun.
func (t *Takeover) ReadRecord(ctx context.Context) (r Record, err error) {
	text, err := metadata.StoreDocument(object.WithCaller(ctx, nil), t.Origins, takeoverDocument)
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

func (t *Takeover) writeTakeover(ctx context.Context, r Record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return metadata.SetStoreDocument(object.WithCaller(ctx, nil), t.Origins, takeoverDocument, text)
}

// Finish takes the folder over unless r says that this is done.
func (t *Takeover) Finish(ctx context.Context, r Record) error {
	if !r.Finished {
		if err := t.takeOver(ctx, &r); err != nil {
			return err
		}
	}
	if err := t.completePolicyNames(ctx, r); err != nil { // a full store must still start
		t.Log.Warn(policyNamesMissing, zap.Error(err))
	}
	if err := t.completeTranslatedPolicies(ctx); err != nil {
		t.Log.Warn("a bucket policy of MinIO also applies to users if it is set again; the next start tries again", zap.Error(err))
	}
	if err := t.completeDenies(ctx); err != nil {
		t.Log.Warn("cannot check the Deny statements of bucket policies; the next start tries again", zap.Error(err))
	}
	for _, l := range r.Losses {
		if !l.Accepted {
			t.Log.Warn("not taken over from MinIO; see minikv origin losses", zap.String("loss", l.Property), zap.String("reason", l.Reason))
		}
	}
	return nil
}

// attachFolder ends the takeover of a bucket. The origin comes last, because it marks the bucket as
// complete.
func (t *Takeover) attachFolder(ctx context.Context, bucket string, losses []ops.OriginLoss) error {
	if bucket == t.RESTBucket {
		t.Log.Warn("the REST API serves this bucket of MinIO, so it cannot be deleted; to avoid that, set MINIKV_REST_BUCKET to another name", zap.String("bucket", bucket))
	}
	if err := t.warnIfAnyoneAdministers(ctx, bucket); err != nil {
		return err
	}
	var lost []origin.Loss
	for _, l := range losses {
		t.Log.Warn("not taken over from MinIO", zap.String("bucket", bucket), zap.String("loss", l.Property), zap.String("reason", l.Reason))
		lost = append(lost, origin.Loss(l))
	}
	if err := t.Origins.Record(ctx, bucket, lost); err != nil {
		return err
	}
	return t.Origins.SetFolder(ctx, bucket)
}

// takeoverLosses implements ops.OriginLosses.
func (t *Takeover) takeoverLosses(ctx context.Context, q *ops.TakeoverLossesRequest, _ ops.Progress) (*ops.TakeoverLosses, error) {
	r, err := t.ReadRecord(ctx)
	if err != nil {
		return nil, err
	}
	if err := t.Origins.CheckAcceptable(ctx, q.AcceptLoss, r.Losses); err != nil {
		return nil, err
	}
	before := len(r.Unaccepted())
	for i, l := range r.Losses {
		r.Losses[i].Accepted = l.Accepted || slices.Contains(q.AcceptLoss, l.Property)
	}
	if len(r.Unaccepted()) < before {
		err = t.writeTakeover(ctx, r)
	}
	if err == nil && slices.Contains(q.AcceptLoss, origin.LostChanges) {
		err = t.Origins.AcceptFolderChanges(ctx)
	}
	if err != nil {
		return nil, err
	}
	t.addFolderChanges(ctx, &r)
	ofBuckets, err := t.Origins.MoveLosses(ctx, q.AcceptLoss)
	for _, l := range ofBuckets {
		r.Losses = append(r.Losses, ops.OriginLoss(l))
	}
	return &r.TakeoverLosses, err
}

// UnacceptedLosses returns the names of the losses that the operator has not accepted.
func (t *Takeover) UnacceptedLosses(ctx context.Context) ([]string, error) {
	r, err := t.ReadRecord(ctx)
	return r.Unaccepted(), err
}

// addFolderChanges adds the one loss that can arise after the takeover, and is not stored.
func (t *Takeover) addFolderChanges(ctx context.Context, r *Record) {
	if err := t.Origins.CheckFolderUnchanged(ctx); err == origin.ErrFolderChanged {
		r.Losses = append(r.Losses, ops.OriginLoss{Property: origin.LostChanges, Reason: errs.Message(err)})
	}
}

// takeoverReadMax limits how long the status waits for the record.
const takeoverReadMax = time.Second

// AddProblems adds the problems of the takeover to the status.
func (t *Takeover) AddProblems(ctx context.Context, st *ops.StatusAnswer) {
	if t.Folder == nil {
		return
	}
	const removesNothing = "takeover.move removes nothing from MinIO's folder: "
	if err := t.Origins.MovePaused(); errors.Is(err, origin.ErrStorePaused) {
		st.Notes = append(st.Notes, removesNothing+errs.Plain(err))
	} else if err != nil {
		st.AddProblem(ops.Problem{
			Code: ops.ProblemMovePaused.Code, Health: ops.ProblemMovePaused.Health,
			Message: removesNothing + errs.Plain(err),
		})
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverReadMax)
	defer cancel()
	if err := t.Origins.CheckBackupKnowsMove(ctx); errors.Is(err, origin.ErrMovedSinceBackup) {
		kind := ops.ProblemMovedSinceBackup
		st.AddProblem(ops.Problem{Code: kind.Code, Health: kind.Health, Message: errs.Message(err)})
		return // Neither an update nor an accepted loss is the remedy.
	}
	r, _ := t.ReadRecord(ctx) // The status reports by itself if the metadata is unavailable.
	if r.Finished && !r.HasPolicyNames {
		st.Notes = append(st.Notes, policyNamesMissing)
	}
	t.addFolderChanges(ctx, &r)
	if slices.Contains(r.Unaccepted(), origin.LostChanges) {
		st.AddProblem(ops.Problem{
			Code: ops.ProblemOriginChanged.Code, Health: ops.ProblemOriginChanged.Health,
			Message: "MinIO may have written to its folder since the takeover, so copies and moves wait. Stop it, and run minikv origin update",
		})
	}
	if names := strings.Join(r.Unaccepted(), ","); names != "" {
		st.AddProblem(ops.Problem{
			Code: ops.ProblemTakeoverLosses.Code, Health: ops.ProblemTakeoverLosses.Health,
			Message: "not everything of MinIO was taken over; minikv origin losses names it. To do without it, run minikv origin losses --accept-loss " + names,
		})
	}
}
