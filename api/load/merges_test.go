package load

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

func TestRunWarnsOfMergesIntoNoRecord(t *testing.T) {
	plain := func(id string) string { return fmt.Sprintf(`{"resourceType":"Patient","id":%q}`, id) }
	merged := func(id, into string) string {
		return fmt.Sprintf(`{"resourceType":"Patient","id":%q,"link":[{"type":"replaced-by","other":{"identifier":{"value":%q}}}]}`, id, into)
	}
	input := strings.Join([]string{
		merged("9990000018", "unknown"),
		merged("9990000026", "later"),
		merged("9990000034", "unknown"), plain("9990000034"),
		merged("9990000042", "9990000018"),
		merged("9990000050", "unknown"), // it is left out
		plain("later"),
	}, "\n")
	for _, interrupted := range []bool{false, true} {
		server, o := newFakeLocator(), quick()
		server.judge = func(id string, attempt int) *vertebrav1.Error {
			switch {
			case id == "9990000050" && attempt == 1 && interrupted:
				return failure(codes.PermissionDenied, "")
			case id == "9990000050":
				return failure(codes.InvalidArgument, "")
			}
			return nil
		}
		var warned []int64
		o.BatchLines, o.InFlight, o.Checkpoint = 1, 1, filepath.Join(t.TempDir(), "resume")
		o.OnWarning = func(w BadLine) { warned = append(warned, w.Line) }
		summary, err := Run(t.Context(), server.client(t), strings.NewReader(input), o)
		if interrupted {
			summary, err = Run(t.Context(), server.client(t), strings.NewReader(input), o)
		}
		if err != nil || summary.Loaded != 6 || summary.Bad != 1 || interrupted != (summary.ResumedAt == 5) {
			t.Fatalf("interrupted %v: %+v, %v", interrupted, summary, err)
		}
		if want := []int64{1, 5}; !slices.Equal(warned, want) {
			t.Errorf("interrupted %v: warnings for lines %v, want %v", interrupted, warned, want)
		}
	}
}

func TestMergedNumber(t *testing.T) {
	for text, want := range map[string]string{
		`{"resource":{"id":"999 000 0018"},"pds":{"supersededBy":"9990000026"}}`:                                     "9990000018",
		`{"resource":{"id":"x","identifier":[{"value":"9990000018"}]},"pds":{"supersededBy":"1"}}`:                   "9990000018",
		`{"identifier":[{"use":"old","value":"9990000026"},{"value":"9990000018"}],"link":[{"type":"replaced-by"}]}`: "9990000018",
		`{"resource":{"id":"9990000018"},"pds":{"supersededBy":null}}`:                                               "",
		`{"id":"9990000018","name":[{"family":"replaced-by"}]}`:                                                      "",
	} {
		if got, merges := mergedNumber([]byte(text)); got != want || merges != (want != "") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
