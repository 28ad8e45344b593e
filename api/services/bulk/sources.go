package bulk

import (
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// reportedFor is how long a record must have reported a resource as deleted for its own removal to leave no trace. Every
// prescription is purged a year or more after its deletion, and exports would otherwise list each one twice.
const reportedFor = 360 * 24 * time.Hour

// recordRemovals returns the hook that records each deleted resource. The storage layer collects deletions within
// minutes, but the next export with _since may be a year later.
func recordRemovals(sources []service.ExportSpec) func(*txn.Tx, time.Time) error {
	return func(tx *txn.Tx, now time.Time) error {
		r := tx.Untracked()
		for _, w := range tx.Pending().Writes {
			at := slices.IndexFunc(sources, func(s service.ExportSpec) bool { return w.Version == 0 && s.Table == w.Key.Table })
			if at < 0 {
				continue
			}
			rec, found, err := r.Get(w.Key)
			var all []service.Resource
			if found {
				all, err = sources[at].Resources(r, rec)
			}
			if err != nil {
				return err
			}
			for _, one := range all {
				if one.Body == nil && now.Sub(time.UnixMicro(rec.Time)) > reportedFor {
					continue
				}
				sum := sha256.Sum256([]byte(one.Type + "/" + one.ID))
				tx.BlindWrite(record.Write{
					Key: record.Key{Subject: w.Key.Subject, Table: record.Removals, Rest: string(sum[:16])}, Version: 1,
					Body: []byte(one.Type + "/" + one.ID), Postings: []record.Posting{record.Due(now.Add(exportRetention))},
				})
			}
		}
		return nil
	}
}

// removedBy returns the resource that a deletion record names.
func removedBy(rec record.Record) service.Resource {
	resourceType, id, _ := strings.Cut(string(rec.Body), "/")
	return service.Resource{Type: resourceType, ID: id}
}
