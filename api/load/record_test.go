package load

import (
	"bufio"
	"errors"
	"io"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// splitAtCommas reads people between commas, all in one line; an empty place is a fault.
func splitAtCommas(input *bufio.Reader) func() (Record, error) {
	var offset, entry int64
	return func() (Record, error) {
		text, err := input.ReadString(',')
		if text == "" {
			return Record{}, err
		}
		offset, entry = offset+int64(len(text)), entry+1
		record := Record{Line: 1, Entry: entry, End: offset, Text: []byte(strings.TrimSuffix(text, ","))}
		if len(record.Text) == 0 {
			record.Text, record.Fault = nil, "nobody"
		}
		return record, nil
	}
}

// Records from a splitter load and resume like lines, even when they all share one line.
func TestRunOfAnotherForm(t *testing.T) {
	var list []string
	for i := range 100 {
		list = append(list, `{"id":"p`+strings.Repeat("x", i+1)+`"}`)
	}
	list[20] = ""
	input := strings.Join(list, ",")
	server := newFakeLocator()
	server.judge = func(id string, attempt int) *vertebrav1.Error {
		if len(id) == 61 && attempt == 1 {
			return failure(codes.PermissionDenied, "")
		}
		return nil
	}
	o := quick()
	o.Split, o.Checkpoint = splitAtCommas, filepath.Join(t.TempDir(), "resume")
	var bad []BadLine
	o.OnBad = func(b BadLine) { bad = append(bad, b) }
	client := server.client(t)
	if _, err := Run(t.Context(), client, strings.NewReader(input), o); !errors.As(err, new(*RejectedError)) {
		t.Fatalf("the refusal: %v", err)
	}
	summary, err := Run(t.Context(), client, io.MultiReader(strings.NewReader(input)), o)
	if err != nil || summary.Loaded != 99 || summary.Bad != 1 || summary.ResumedOffset == 0 || summary.LoadedNow >= 99 || len(server.people) != 99 {
		t.Errorf("%+v, %v, %d people", summary, err, len(server.people))
	}
	if !reflect.DeepEqual(bad, []BadLine{{1, 21, "nobody"}}) {
		t.Errorf("left out: %+v", bad)
	}
}
