package offline

import (
	"reflect"
	"testing"

	"vertebra/storage/record"
)

func FuzzDecodeVersions(f *testing.F) {
	example := []Version{{Index: 2, Time: 3, Write: record.Write{
		Key: record.Key{Subject: "a", Table: record.Demographics, Rest: "b"}, Version: 4, KeepHistory: true,
		Attributes: []byte("c"), Body: []byte("d"), Document: []byte("e"),
		Postings: []record.Posting{{Field: 5, Value: []byte("f"), Covers: true}},
	}}}
	f.Add(AppendVersions(nil, example))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		want, _ := DecodeVersions("a", encoded)
		want = append(want, example...)
		if got, err := DecodeVersions("a", AppendVersions(nil, want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("decoded %+v, %v; want %+v", got, err, want)
		}
	})
}
