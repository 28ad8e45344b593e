package storage

import (
	"encoding/binary"
	"math"
	"slices"

	"vertebra/storage/record"
)

// Labelled returns the Rest of each of a subject's records that has the selected labels, in order. It reports false if
// the postings are not available at the view's index, because of a split or merge.
//
// It seeks past the postings with unwanted labels, so its cost depends on the number of distinct labels and of results.
func (v *View) Labelled(subject record.Subject, s *record.Selection) (rests []string, ok bool, err error) {
	if err := v.open(); err != nil || v.outgrown || v.at < v.bounds.Since || !v.bounds.Owns(subject.Slot()) {
		return nil, false, err
	}
	rests, _, err = v.labelled(subject, s)
	return rests, err == nil, err
}

// labelled implements Labelled. It also returns the number of postings that it has read.
func (v *View) labelled(subject record.Subject, s *record.Selection) (rests []string, read int, _ error) {
	prefix := record.Labelled(record.Key{Subject: subject, Table: s.Table}).Value
	end := record.Labelled(record.Key{Subject: subject, Table: s.Table + 1}).Value
	for low := prefix; low != nil; {
		postings := v.VerifiedPostings(record.FieldLabels, low, end)
		low = nil
		for p, err := range postings {
			if err != nil {
				return nil, read, err
			}
			read++
			next, wanted := skipLabels(p.Value[len(prefix):], s.Labels)
			if !wanted {
				if next != nil {
					low = slices.Concat(prefix, next)
				}
				break
			}
			if p.Document != nil {
				rests = append(rests, p.Key.Rest)
			}
		}
	}
	slices.Sort(rests)
	return slices.Compact(rests), read, nil
}

// skipLabels reports whether a posting's encoded labels are allowed. If not, it returns a higher value below which none
// are, or nil if no higher ones are.
func skipLabels(labels []byte, allowed [][]record.Label) (next []byte, ok bool) {
	for i, list := range allowed[:min(len(allowed), len(labels)/record.LabelBytes)] {
		head := labels[:i*record.LabelBytes]
		label := record.Label(binary.BigEndian.Uint32(labels[len(head):]))
		if len(list) == 0 || slices.Contains(list, label) {
			continue
		}
		higher := slices.DeleteFunc(slices.Clone(list), func(l record.Label) bool { return l < label })
		if len(higher) > 0 {
			return binary.BigEndian.AppendUint32(slices.Clone(head), uint32(slices.Min(higher))), false
		}
		return afterPrefix(head), false
	}
	return nil, true
}

// afterPrefix returns the lowest value above all those with a prefix, or nil if there is none.
func afterPrefix(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b < math.MaxUint8 {
			return append(slices.Clone(prefix[:i]), b+1)
		}
	}
	return nil
}
