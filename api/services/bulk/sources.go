package bulk

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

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
				deleted := now
				if one.Body == nil { // the record has reported the deletion until now
					deleted = time.UnixMicro(rec.Time)
				}
				if now.Sub(deleted) < exportRetention {
					tx.BlindWrite(removalOf(w.Key.Subject, one, deleted))
				}
			}
		}
		return nil
	}
}

// removalOf returns the deletion record of a resource. If the resource was already marked as deleted, as a prescription is
// long before its purge, the record's attributes hold that time.
func removalOf(subject record.Subject, one service.Resource, deleted time.Time) record.Write {
	name := []byte(one.Type + "/" + one.ID)
	sum := sha256.Sum256(name)
	w := record.Write{
		Key: record.Key{Subject: subject, Table: record.Removals, Rest: string(sum[:16])}, Version: 1,
		Body: name, Postings: []record.Posting{record.Due(deleted.Add(exportRetention))},
	}
	if one.Body == nil {
		w.Attributes = binary.AppendVarint(nil, deleted.Unix())
	}
	return w
}

// wasReportedBy reports whether an export at the given time had already listed the resource of a deletion record.
func wasReportedBy(rec record.Record, export time.Time) bool {
	const clockSlack = time.Hour
	deleted, size := binary.Varint(rec.Attributes)
	return size > 0 && time.Unix(deleted, 0).Add(clockSlack).Before(export)
}

// removedBy returns the resource that a deletion record names.
func removedBy(rec record.Record) service.Resource {
	resourceType, id, _ := strings.Cut(string(rec.Body), "/")
	return service.Resource{Type: resourceType, ID: id}
}
