package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// momentTries is how many cuts are tried: one fails where another node makes its own, or a leader changes.
const momentTries = 4

// Moment returns one moment of all shards, which has every write that was acknowledged before the call. LookAt and Walk read it.
func (n *Node) Moment(ctx context.Context) (m record.Moment, err error) {
	for range momentTries {
		cut, failed := n.Backups.Cut(ctx)
		if err = failed; err != nil {
			continue
		}
		for _, of := range cut.Shards {
			m.Spans = append(m.Spans, record.Span{Low: of.Low, High: of.High, Index: of.Index})
		}
		slices.SortFunc(m.Spans, func(a, b record.Span) int { return cmp.Compare(a.Low, b.Low) })
		m.Time = cut.Time.UTC()
		return m, nil
	}
	return m, errors.Join(shard.Retry(ErrUnavailable, time.Second), err)
}
