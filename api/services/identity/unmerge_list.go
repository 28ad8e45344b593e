package identity

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// afterUnmerge finishes the changes that were made during a merge, lists their records, and then lets each kind correct
// its own.
func (s *server) afterUnmerge(ctx context.Context, store service.Store, u service.Unmerge) error {
	var numbers []fhir.Number
	for _, n := range [...]fhir.Number{u.Number, u.From} {
		group, err := people.ViewFunc(store.View).Numbers(ctx, n)
		if ignoreCircle(err) != nil {
			return err
		}
		numbers = append(numbers, group...)
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	if err := ordering.Settle(ctx, s.env, store, numbers); err != nil {
		return err
	}
	for _, n := range numbers {
		for _, kind := range s.Records {
			// The merge itself wrote these records.
			if kind.Table == people.MergeListTable || kind.Table == record.Demographics && n == u.Number {
				continue
			}
			if err := listDoubtful(ctx, store, u, n, kind.RecordType); err != nil {
				return err
			}
		}
	}
	for _, kind := range s.Records {
		if kind.Life.AfterUnmerge != nil {
			if err := kind.Life.AfterUnmerge(ctx, store, u); err != nil {
				return err
			}
		}
	}
	return nil
}

// listDoubtful lists the records of one kind that were written under n during the merge.
func listDoubtful(ctx context.Context, store service.Store, u service.Unmerge, n fhir.Number, kind service.RecordType) error {
	under := record.Subject(u.Number)
	return service.UpdateEach(ctx, store, record.Subject(n), kind.Table, under,
		func(r record.Reader, rec record.Record) (txn.Func, error) {
			if !isContent(rec) {
				return nil, nil
			}
			it := item{Number: n, Kind: kind.Description, ID: printable(rec.Key.Rest)}
			written, err := writtenDuring(r, rec, u)
			if err != nil || written == 0 {
				return nil, err
			}
			it.Written = time.UnixMicro(written).UTC()
			sum := sha256.Sum256(fmt.Appendf(nil, "%d %s %d %s", u.Until.UnixMicro(), n, kind.Table, it.ID))
			return func(tx *txn.Tx) error {
				it.add(tx, hex.EncodeToString(sum[:8]))
				return nil
			}, nil
		})
}

// isContent reports whether a record holds data about the patient. The others guard, count or index the records of their
// table: they have no body, or a Rest that starts with "#".
func isContent(rec record.Record) bool {
	return len(rec.Body) > 0 && !strings.HasPrefix(rec.Key.Rest, "#")
}

// writtenDuring returns the time of a record's last write during the merge, or 0 if there is none.
func writtenDuring(r record.Reader, rec record.Record, u service.Unmerge) (int64, error) {
	at := rec.Time
	if at > u.Until.UnixMicro() {
		for version, err := range r.History(rec.Key) {
			if err != nil {
				return 0, err
			}
			if at = version.Time; at <= u.Until.UnixMicro() {
				break
			}
		}
	}
	if at < u.Since.UnixMicro() || at > u.Until.UnixMicro() {
		return 0, nil
	}
	return at, nil
}

// printable returns a copy of the Rest of a key, in hexadecimal if it is not text.
func printable(rest string) string {
	if strings.ContainsFunc(rest, func(c rune) bool { return c < ' ' || c > '~' }) {
		return hex.EncodeToString([]byte(rest))
	}
	return strings.Clone(rest)
}
