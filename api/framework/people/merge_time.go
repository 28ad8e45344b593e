package people

import (
	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Merge describes the merge of one NHS number. It is the zero value for a surviving number.
type Merge struct {
	Into fhir.Number
	// At is the time of the merge's commit, in Unix microseconds.
	At int64
}

// MergeOf returns the merge that is in effect for the number n. Later changes to the merged record do not move its time.
func MergeOf(r record.Reader, n fhir.Number) (m Merge, err error) {
	for rec, err := range r.History(Key(n)) {
		if err != nil {
			return Merge{}, err
		}
		into, merged := SupersededBy(rec)
		if !merged || m.Into != "" && into != m.Into {
			break
		}
		m = Merge{into, rec.Time}
	}
	return m, nil
}

// Merges holds the merge of each of a patient's NHS numbers.
type Merges map[fhir.Number]Merge

// JoinedAt returns since when two numbers have belonged to one patient, in Unix microseconds: the time of the last of
// the merges that connect them. It reports false if none do.
func (all Merges) JoinedAt(a, b fhir.Number) (at int64, joined bool) {
	fromA := map[fhir.Number]int64{}
	for range MaxHops + 1 {
		if _, seen := fromA[a]; seen || a == "" {
			break
		}
		fromA[a] = at
		a, at = all[a].Into, max(at, all[a].At)
	}
	at = 0
	for range MaxHops + 1 {
		if since, met := fromA[b]; met {
			return max(at, since), true
		}
		b, at = all[b].Into, max(at, all[b].At)
	}
	return 0, false
}
