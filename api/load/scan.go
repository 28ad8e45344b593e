package load

import (
	"errors"
	"io"
	"iter"

	"google.golang.org/grpc/codes"

	"vertebra/api/fhir"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// Scan yields the records of an input as [Run] would send or skip them, starting after the one that ends at offset. It
// uses the options LineBytes, Split and Prepare. The caller may retain the records.
func Scan(input io.Reader, o Options, offset int64) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		lines, _, err := linesFrom(input, o.withDefaults(), Checkpoint{Offset: offset, Head: hashOf(nil)}, func(line) {})
		if o.Prepare != nil {
			lines = &preparedLines{lines, o.Prepare}
		}
		for err == nil {
			var l line
			if l, err = lines.next(); errors.Is(err, io.EOF) {
				return
			}
			if err == nil && !yield(Record{Line: l.number, Entry: l.entry, End: l.end, Text: l.text, Fault: l.fault}, nil) {
				return
			}
		}
		yield(Record{}, err)
	}
}

// Reason returns the [BadLine.Reason] of a line that is rejected with an issue.
func Reason(issue *fhir.Issue) string {
	return reasonOf(&vertebrav1.Error{Code: int32(codes.InvalidArgument), Outcome: fhir.OutcomeJSON(issue)})
}

// MergeWarning returns the warning for a merged patient whose read fails for the given reason.
func MergeWarning(reason string) string {
	return "the merge leads to no valid record, so the patient cannot be read (" + reason + ")"
}
