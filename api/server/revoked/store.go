package revoked

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// RecordType declares the register's table. A restore keeps the revocations that were stored after its restore point.
func RecordType() service.RecordType {
	return service.RecordType{
		Table: record.Revocations, Description: "lists of revoked prescribers' certificates",
		Retention: service.Retention{
			Period: "3 years after a CRL last listed them; a compromise for ever", Why: "a revoked card's orders must not be released",
			Erasure: service.ErasureUnneeded,
		},
		Reapply: reapply, Reapplied: "revocations kept",
	}
}

// reapply is the table's service.Protection.
func reapply(tx *txn.Tx, later record.Record) error {
	restored, _, err := tx.Untracked().Get(later.Key)
	if err != nil {
		return err
	}
	body := later.Body
	if p, isBucket := placeOf(later.Key.Rest); isBucket {
		body = p.layout().merge(restored.Body, later.Body)
	}
	if later.Version != 0 && !bytes.Equal(body, restored.Body) {
		tx.BlindWrite(record.Write{Key: later.Key, Version: restored.Version + 1, Body: body})
	}
	return nil
}

// Load reads all that the control group has. A node must do so before it serves, because its own replica may be behind.
func (r *Register) Load(ctx context.Context, c backend.Cluster) error {
	return backend.WithView(ctx, c, subject, base.Freshness{}, func(v backend.View) error {
		for rec, err := range v.Scan(subject, record.Revocations) {
			if err != nil {
				return err
			}
			r.Put(rec.Key, rec.Body)
		}
		return nil
	})
}

// Run stores whatever is added to the register, until ctx is done.
func (r *Register) Run(ctx context.Context, c backend.Cluster, log *slog.Logger) {
	const retryAfter, lastAttempt = time.Second, 500 * time.Millisecond
	ticker := time.NewTicker(retryAfter)
	defer ticker.Stop()
	for failing, year := false, 0; ; {
		if now := c.Now().UTC(); now.Year() != year {
			year = now.Year()
			r.prune(now)
		}
		err := r.Store(ctx, c)
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("cannot store the prescribers' revocations in the cluster; retrying", "error", err)
		}
		failing = err != nil
		select {
		case <-r.added:
		case <-ticker.C:
		case <-ctx.Done():
			// The files may be different at the next start.
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastAttempt)
			defer cancel()
			_ = r.Store(last, c)
			return
		}
	}
}

// prune drops the entries that are no longer needed.
func (r *Register) prune(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for kind := range r.buckets {
		for number := range r.buckets[kind] {
			p := place{kind, byte(number)}
			r.change(p, p.layout().pruned(r.bucket(p), now))
		}
	}
}

// Store writes what the control group lacks, in transactions of a bounded size.
func (r *Register) Store(ctx context.Context, c backend.Cluster) error {
	const timeout = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	protected := service.Protected(RecordType())
	for r.Unstored() > 0 && ctx.Err() == nil {
		now := c.Now()
		batch := r.nextBatch(now)
		var stored []record.Write
		err := backend.UpdateProtected(ctx, c, subject, protected, txn.Repeatable(func(tx *txn.Tx) (err error) {
			stored, err = mergeInto(tx, batch, now)
			return err
		}))
		if err != nil {
			return err
		}
		for _, w := range stored {
			r.Put(w.Key, w.Body)
		}
	}
	return ctx.Err()
}

// batchBytes ends a transaction, well below the limit of a mutation.
const batchBytes = record.MaxMutationBytes / 4

// nextBatch returns some of the records that are not stored, as the register has them.
func (r *Register) nextBatch(now time.Time) (batch []record.Write) {
	r.mu.Lock()
	defer r.mu.Unlock()
	size := 0
	for _, rest := range slices.Sorted(maps.Keys(r.unstored)) {
		w := record.Write{Key: record.Key{Subject: subject, Table: record.Revocations, Rest: rest}}
		if p, isBucket := placeOf(rest); isBucket {
			w.Body = p.layout().pruned(r.bucket(p), now)
			r.replace(p, w.Body)
		} else {
			w.Body = r.cas[rest].Raw
		}
		batch = append(batch, w)
		if size += len(w.Body); size >= batchBytes {
			break
		}
	}
	return batch
}

// mergeInto merges records into the stored ones, and returns the results.
func mergeInto(tx *txn.Tx, batch []record.Write, now time.Time) (results []record.Write, err error) {
	for _, w := range batch {
		stored, _, err := tx.Get(w.Key)
		if err != nil {
			return nil, err
		}
		if p, isBucket := placeOf(w.Key.Rest); isBucket {
			w.Body = p.layout().pruned(p.layout().merge(stored.Body, w.Body), now)
		}
		if !bytes.Equal(w.Body, stored.Body) {
			tx.Put(w)
		}
		results = append(results, w)
	}
	return results, nil
}
