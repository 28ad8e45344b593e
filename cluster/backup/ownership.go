package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"vertebra/cluster/backup/archive"
	"vertebra/storage/record"
)

// ownership is the control group's record of the claims that this cluster has made on archives. A clone of the cluster
// shares the tokens issued before it was copied, and none after that. Once either copy has claimed an archive, the
// other therefore finds a token that it does not know.
//
// It is separate from the Plan because an older release would drop unknown fields when it rewrites that record.
type ownership struct {
	// Tokens holds the most recent tokens by serial number, and Serial is the last number issued.
	Serial uint64            `json:"serial"`
	Tokens map[uint64]string `json:"tokens"`
	// Archive and Cluster identify where the schedule last wrote a claim. If that place is empty, the archive is not
	// mounted. Cluster differs from the current ID after a recovery.
	Archive string `json:"archive,omitempty"`
	Cluster string `json:"cluster,omitempty"`
}

// maxTokens limits the size of the record.
const maxTokens = 128

var (
	errForeign = errors.New("another copy of this cluster, such as a cloned machine, has written a different " +
		"history there; stop the copy that is not live, and if this one is live, use a new folder or prefix")
	errUnmarked = errors.New("the objects that this cluster wrote there are gone; mount it again, or to start " +
		"an empty archive, run vertebra backup schedule --off and set the schedule again")
)

// issued reports whether this cluster made a claim. A claim that is absent, damaged or too old to check is accepted.
func (o *ownership) issued(w archive.WriteClaim) bool {
	return w.Token == "" || w.Serial+maxTokens <= o.Serial || o.Tokens[w.Serial] == w.Token
}

// archiveOwner decides whether this copy of the cluster may write to an archive. Its state is the ownership record, so
// it is immutable and safe for concurrent use.
type archiveOwner struct {
	update updateFunc
	cut    func(context.Context) (archive.Cut, error)
	nodeID func() string
}

func newArchiveOwner(
	update updateFunc,
	cut func(context.Context) (archive.Cut, error),
	nodeID func() string,
) *archiveOwner {
	return &archiveOwner{update: update, cut: cut, nodeID: nodeID}
}

// updateOwnership applies a change, which may do nothing, and returns the current record.
func (s *archiveOwner) updateOwnership(ctx context.Context, change func(*ownership)) (result ownership, err error) {
	key := record.Key{Subject: record.ControlPrefix + "backup-writers", Table: record.Settings}
	err = updateRecord(ctx, s.update, key, func(o *ownership) error {
		change(o)
		result = *o
		return nil
	})
	return result, err
}

// checkOwner returns the archive's valid claim, or errForeign if another copy of the cluster made it. For the
// schedule's archive it returns errUnmarked if earlier claims have disappeared.
func (s *archiveOwner) checkOwner(ctx context.Context, at place, scheduled bool) (archive.WriteClaim, error) {
	current, err := at.Writer(ctx)
	if err != nil {
		return current, fmt.Errorf("%s cannot read the archive: %w", s.nodeID(), err)
	}
	o, err := s.updateOwnership(ctx, func(*ownership) {}) // read second: a token is recorded before it is written
	switch {
	case err != nil:
		return current, err
	case !o.issued(current):
		return current, at.cannotWrite(errForeign)
	case scheduled && current.Epoch == 0 && o.Archive == at.location:
		exists, err := at.archive.Cluster(o.Cluster).Exists(ctx)
		if err == nil && !exists {
			err = at.cannotWrite(errUnmarked)
		}
		return current, err
	}
	return current, nil
}

func (at place) cannotWrite(reason error) error {
	return permanentError{fmt.Errorf("not writing to the archive %s: %w", at.location, reason)}
}

// checkNotBehind returns errForeign if the archive has entries that this cluster lacks. This stops a clone from taking
// the archive from a live cluster whose leader has not changed since the clone was made.
func (s *archiveOwner) checkNotBehind(
	ctx context.Context, at place, current archive.WriteClaim, archived archive.Cut,
) error {
	own, err := s.cut(ctx)
	if err != nil {
		return err
	}
	for _, of := range own.Shards {
		ahead := func(a archive.ShardCut) bool { return a.Shard == of.Shard && a.Index > of.Index }
		if slices.ContainsFunc(archived.Shards, ahead) {
			// Forget the token, so that the verdict still holds when this copy's logs have grown longer.
			if _, err := s.updateOwnership(ctx, func(o *ownership) { delete(o.Tokens, current.Serial) }); err != nil {
				return err
			}
			return at.cannotWrite(errForeign)
		}
	}
	return nil
}

// issueClaim records a new token, and returns the claim to write to the archive.
func (s *archiveOwner) issueClaim(ctx context.Context, epoch uint64) (archive.WriteClaim, error) {
	token := rand.Text()[:16]
	o, err := s.updateOwnership(ctx, func(o *ownership) {
		o.Serial++
		if o.Tokens == nil {
			o.Tokens = map[uint64]string{}
		}
		o.Tokens[o.Serial] = token
		delete(o.Tokens, o.Serial-maxTokens)
	})
	return archive.WriteClaim{Epoch: epoch, Serial: o.Serial, Token: token}, err
}

// claimArchive makes the run the archive's only writer.
func (r *run) claimArchive(ctx context.Context, current archive.WriteClaim) error {
	if current.Epoch != 0 && current == r.writer {
		return nil
	}
	if r.writer.Epoch != current.Epoch+1 { // otherwise repeat the attempt that failed
		claim, err := r.service.owner.issueClaim(ctx, current.Epoch+1)
		if err != nil {
			return err
		}
		r.writer = claim
	}
	return r.at.Claim(ctx, r.writer)
}
