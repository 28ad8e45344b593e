package submissions

import (
	"encoding/binary"
	"slices"
	"strings"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/storage/record"
)

// contentRules apply to every line that is not a deletion. A line may have several NHS numbers, because matching decides
// which patient it is about.
var contentRules = validate.Rules{
	Release:        schema.R4,
	SeveralNumbers: true,
	Optional:       []validate.Field{{Path: "Encounter.class"}},
}

const (
	// maxNotes is how many faults of one line a report names.
	maxNotes = 3
	// maxNoteBytes bounds the distinct notes of one report, which are rewritten with the progress of every batch.
	maxNoteBytes = 128 << 10
)

// notesOf returns the sentences that the report adds for the first faults of a line.
func notesOf(faults validate.Faults) (notes []string) {
	for _, fault := range faults[:min(len(faults), maxNotes)] {
		notes = append(notes, fault.String()+".")
	}
	return notes
}

// notes holds the sentences that name the invalid fields of rejected lines. The lines of one file mostly have the same
// few faults, so each distinct sentence is stored once.
type notes struct {
	Texts []string `json:"texts,omitempty"`
	// Uses has a line number and an index into Texts, as varints, for each note of each line.
	Uses []byte `json:"uses,omitempty"`
}

// add records the notes of a line. It omits new sentences once the report has maxNoteBytes of them.
func (n *notes) add(line int64, texts []string) {
	for _, text := range texts {
		i := slices.Index(n.Texts, text)
		if i < 0 {
			size := len(text)
			for _, known := range n.Texts {
				size += len(known)
			}
			if size > maxNoteBytes {
				continue
			}
			i, n.Texts = len(n.Texts), append(n.Texts, text)
		}
		n.Uses = binary.AppendUvarint(binary.AppendUvarint(n.Uses, uint64(line)), uint64(i))
	}
}

// byLine returns the text to append to the report's entry of each line that has notes.
func (n *notes) byLine() map[uint64]string {
	texts := map[uint64]string{}
	for uses := (record.Decoder{Rest: n.Uses}); len(uses.Rest) > 0 && !uses.Bad; {
		if line, i := uses.Uvarint(), uses.Uvarint(); i < uint64(len(n.Texts)) {
			texts[line] += " " + n.Texts[i]
		}
	}
	return texts
}

// dateNote returns the note that names the invalid date or period in the given field of a resource of type kind.
func dateNote(kind, field string, faults validate.Faults) []string {
	path := kind + "." + field
	if i := slices.IndexFunc(faults, func(f validate.Fault) bool { return strings.HasPrefix(f.Path, path) }); i >= 0 {
		path = faults[i].Path
	}
	return []string{"Field: " + path + "."}
}
