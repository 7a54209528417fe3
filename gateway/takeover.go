package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/metadata"
	"minikv/gateway/origin"
	"minikv/internal/errs"
	"minikv/internal/miniofolder"
	"minikv/internal/miniofolder/takeover"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// MinIOFolder is the data folder of a MinIO server whose place a single process takes. The first
// start imports its identities and buckets, and makes it the origin of each bucket.
type MinIOFolder struct {
	// Open returns a new Deployment each time, which the gateway may close. After the first start it
	// may fail, because the user may have deleted the folder.
	Open func() (*miniofolder.Deployment, error)
	// Prepare is the result of PrepareTakeover in cmd/minikv/transfer.
	Prepare takeover.Prepare
	// Move removes each key from the folder once it is copied, which ends the way back to MinIO.
	Move bool
	// ShareElsewhere is origin.FolderOptions.ShareElsewhere.
	ShareElsewhere float64
}

const takeoverDocument = "minio-takeover"

// takeoverRecord is stored when a takeover begins, and again when it has finished. No client is
// served in between, and it is never repeated afterwards, which would revive what clients deleted.
type takeoverRecord struct {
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

// readTakeover returns the zero record if no takeover has begun.
func (g *Gateway) readTakeover(ctx context.Context) (r takeoverRecord, err error) {
	text, err := metadata.StoreDocument(object.WithCaller(ctx, nil), g.Origins, takeoverDocument)
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

func (g *Gateway) writeTakeover(ctx context.Context, r takeoverRecord) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return metadata.SetStoreDocument(object.WithCaller(ctx, nil), g.Origins, takeoverDocument, text)
}

// openMinIOFolder takes the folder over unless that is done, and starts to copy its objects.
func (g *Gateway) openMinIOFolder(ctx context.Context, ready func(context.Context) error) error {
	if g.opt.MinIOFolder == nil {
		return nil
	}
	var r takeoverRecord
	err := g.retryUntilLeader(ctx, func() (err error) {
		r, err = g.readTakeover(ctx)
		return err
	})
	if err == nil && !r.Finished {
		if err := g.serveS3WhileStarting(ctx, ready); err != nil {
			return err
		}
		err = g.takeOver(ctx, &r)
	}
	if err != nil {
		return errs.Wrap("taking over MinIO's folder", err)
	}
	if err := g.completePolicyNames(ctx, r); err != nil { // a full store must still start
		g.log.Warn(policyNamesMissing, zap.Error(err))
	}
	if err := g.completeTranslatedPolicies(ctx); err != nil {
		g.log.Warn("a bucket policy of MinIO also applies to users if it is set again; the next start tries again", zap.Error(err))
	}
	if err := g.completeDenies(ctx); err != nil {
		g.log.Warn("cannot check the Deny statements of bucket policies; the next start tries again", zap.Error(err))
	}
	for _, l := range r.Losses {
		if !l.Accepted {
			g.log.Warn("not taken over from MinIO; see minikv origin losses", zap.String("loss", l.Property), zap.String("reason", l.Reason))
		}
	}
	g.startWorker(g.Origins.RunFolderCopy)
	return nil
}

// attachFolder ends the takeover of a bucket. The origin comes last, because it marks the bucket as
// complete.
func (g *Gateway) attachFolder(ctx context.Context, bucket string, losses []ops.OriginLoss) error {
	if bucket == g.opt.RESTBucket {
		g.log.Warn("the REST API serves this bucket of MinIO, so it cannot be deleted; to avoid that, set MINIKV_REST_BUCKET to another name", zap.String("bucket", bucket))
	}
	if err := g.warnIfAnyoneAdministers(ctx, bucket); err != nil {
		return err
	}
	var lost []origin.Loss
	for _, l := range losses {
		g.log.Warn("not taken over from MinIO", zap.String("bucket", bucket), zap.String("loss", l.Property), zap.String("reason", l.Reason))
		lost = append(lost, origin.Loss(l))
	}
	if err := g.Origins.Record(ctx, bucket, lost); err != nil {
		return err
	}
	return g.Origins.SetFolder(ctx, bucket)
}

// takeoverLosses implements ops.OriginLosses.
func (g *Gateway) takeoverLosses(ctx context.Context, q *ops.TakeoverLossesRequest, _ ops.Progress) (*ops.TakeoverLosses, error) {
	r, err := g.readTakeover(ctx)
	if err != nil {
		return nil, err
	}
	if err := g.Origins.CheckAcceptable(ctx, q.AcceptLoss, r.Losses); err != nil {
		return nil, err
	}
	before := len(r.Unaccepted())
	for i, l := range r.Losses {
		r.Losses[i].Accepted = l.Accepted || slices.Contains(q.AcceptLoss, l.Property)
	}
	if len(r.Unaccepted()) < before {
		err = g.writeTakeover(ctx, r)
	}
	if err == nil && slices.Contains(q.AcceptLoss, origin.LostChanges) {
		err = g.Origins.AcceptFolderChanges(ctx)
	}
	if err != nil {
		return nil, err
	}
	g.addFolderChanges(ctx, &r)
	ofBuckets, err := g.Origins.MoveLosses(ctx, q.AcceptLoss)
	for _, l := range ofBuckets {
		r.Losses = append(r.Losses, ops.OriginLoss(l))
	}
	return &r.TakeoverLosses, err
}

func (g *Gateway) unacceptedTakeoverLosses(ctx context.Context) ([]string, error) {
	r, err := g.readTakeover(ctx)
	return r.Unaccepted(), err
}

// addFolderChanges adds the one loss that can arise after the takeover, and is not stored.
func (g *Gateway) addFolderChanges(ctx context.Context, r *takeoverRecord) {
	if err := g.Origins.CheckFolderUnchanged(ctx); err == origin.ErrFolderChanged {
		r.Losses = append(r.Losses, ops.OriginLoss{Property: origin.LostChanges, Reason: errs.Message(err)})
	}
}

// takeoverReadMax limits how long the status waits for the record.
const takeoverReadMax = time.Second

func (g *Gateway) noteTakeoverLosses(ctx context.Context, st *ops.StatusAnswer) {
	if g.opt.MinIOFolder == nil {
		return
	}
	const removesNothing = "takeover.move removes nothing from MinIO's folder: "
	if err := g.Origins.MovePaused(); errors.Is(err, origin.ErrStorePaused) {
		st.Notes = append(st.Notes, removesNothing+errs.Plain(err))
	} else if err != nil {
		st.AddProblem(ops.Problem{
			Code: ops.ProblemMovePaused.Code, Health: ops.ProblemMovePaused.Health,
			Message: removesNothing + errs.Plain(err),
		})
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverReadMax)
	defer cancel()
	if err := g.Origins.CheckBackupKnowsMove(ctx); errors.Is(err, origin.ErrMovedSinceBackup) {
		kind := ops.ProblemMovedSinceBackup
		st.AddProblem(ops.Problem{Code: kind.Code, Health: kind.Health, Message: errs.Message(err)})
		return // Neither an update nor an accepted loss is the remedy.
	}
	r, _ := g.readTakeover(ctx) // The status reports by itself if the metadata is unavailable.
	if r.Finished && !r.HasPolicyNames {
		st.Notes = append(st.Notes, policyNamesMissing)
	}
	g.addFolderChanges(ctx, &r)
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
