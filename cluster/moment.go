package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// momentTries is the number of attempts at a cut. An attempt can fail on a concurrent cut or a leader change.
const momentTries = 4

// Moment returns a consistent point in time across all shards that includes every write acknowledged before the call.
// ViewSnapshot and Walk read the data at that point.
func (n *Node) Moment(ctx context.Context) (m record.Moment, err error) {
	for range momentTries {
		cut, failed := n.backups.Cut(ctx)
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
	return m, errors.Join(base.Retry(base.ErrUnavailable, time.Second), err)
}
