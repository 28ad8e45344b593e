package record

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"slices"
)

// Label is the hash of a value by which a subject's records can be selected, such as the type of a pointer.
type Label uint32

// LabelBytes is the size of a label in a posting's value, where it is big-endian.
const LabelBytes = 4

// LabelOf returns the label of a value. Labels are stored, so the function must not change.
func LabelOf(value string) Label { return Label(crc32.ChecksumIEEE([]byte(value))) }

// Labelled returns the posting by which a [Selection] finds a record. A record may have several, and all those of a table
// have the same number of labels.
func Labelled(key Key, labels ...Label) Posting {
	value := make([]byte, 0, len(key.Subject)+2+LabelBytes*len(labels))
	value = append(AppendBytes(value, key.Subject), byte(key.Table))
	for _, label := range labels {
		value = binary.BigEndian.AppendUint32(value, uint32(label))
	}
	return Posting{Field: FieldLabels, Value: value}
}

// Selection picks some of a subject's records in a table, without reading the others. It must not be modified once it
// is in use.
//
// A selection only saves work. Its result may have any other records of the table too, so the reader must check each.
type Selection struct {
	Table Table
	// Backfill names the backfill that labels the records of earlier releases. Until it has finished in the subject's
	// shard, the result has all records.
	Backfill string
	// A record is selected if it has a [Labelled] posting in which each label is among those that Labels lists at the
	// same position. An empty or missing list allows any label.
	Labels [][]Label
}

// Selector is a [Reader] that can find records by their labels.
type Selector interface {
	// Select implements [Selection.Scan].
	Select(Subject, *Selection) iter.Seq2[Record, error]
}

// Scan yields at least the selected records of a subject, ordered by Key.Rest.
func (s *Selection) Scan(r Reader, subject Subject) iter.Seq2[Record, error] {
	if selector, ok := r.(Selector); ok {
		return selector.Select(subject, s)
	}
	return r.Scan(subject, s.Table)
}

// Equal reports whether two selections are the same.
func (s *Selection) Equal(other *Selection) bool {
	return s.Table == other.Table && s.Backfill == other.Backfill &&
		slices.EqualFunc(s.Labels, other.Labels, slices.Equal)
}

// GrowsWithHistory reports whether most patients gather records in the table for years, of which a request needs few.
// The result affects only speed.
func (t Table) GrowsWithHistory() bool {
	switch t {
	case Pointers, Summaries, SummaryEvents, SummaryAlerts, Prescriptions, PrescriptionDocuments, PrescriptionUpdates:
		return true
	}
	return false
}
