package audit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// Pieces round-trip, both whole and by mark, and a mark with too many blocks is flagged.
func TestPieceRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct{ places, people, logs int }{{0, 1, 1}, {1, 1, 1}, {900, 300, 3}, {60_000, 9_000, 5}, {9_000, 3, 2}, {maxBlocksPerMark, 1, 1}, {maxBlocksPerMark + 1, 1, 1}} {
		of := map[uint32][]IndexEntry{}
		var places []IndexEntry
		for range c.places {
			log := r.IntN(c.logs)
			p := IndexEntry{Mark: uint32(r.IntN(c.people)) * 477_218, Own: r.IntN(9) == 0, Time: 1_795_000_000 + r.Int64N(1e7),
				Log: fmt.Sprintf("n%d@ab", log), After: uint64(log)<<40 + r.Uint64N(1e9), Part: r.Uint64N(3) * 4096}
			places, of[p.Mark] = append(places, p), append(of[p.Mark], p)
		}
		var all []IndexEntry
		records := encodePiece(places)
		for i, body := range records {
			some, more, err := decodePiece(body, nil)
			if err != nil || more != (i+1 < len(records)) || len(body) > 2*chunkBytes {
				t.Fatalf("%v: record %d of %d: %v, %d bytes, more: %v", c, i, len(records), err, len(body), more)
			}
			all = append(all, some...)
		}
		for mark, want := range of {
			sortIndexEntries(want)
			if len(want) > maxBlocksPerMark {
				want = []IndexEntry{{Mark: mark, Overflow: true}}
			}
			found := slices.DeleteFunc(slices.Clone(all), func(p IndexEntry) bool { return p.Mark != mark })
			if !slices.Equal(found, want) {
				t.Fatalf("%v: %d places of a person, want %d", c, len(found), len(want))
			}
			found = nil
			for _, body := range records {
				some, more, err := decodePiece(body, &mark)
				found = append(found, some...)
				if err != nil {
					t.Fatal(err)
				}
				if !more {
					break
				}
			}
			if !slices.Equal(found, want) {
				t.Fatalf("%v: %d places found of a person, want %d", c, len(found), len(want))
			}
			if len(of) > 1000 && r.IntN(50) > 0 {
				break // one of many will do
			}
		}
	}
}

// A corrupt record causes an error, and never decodes to more entries than it could hold.
func FuzzPlaces(f *testing.F) {
	for _, body := range encodePiece([]IndexEntry{{Mark: 1, Time: 5, Log: "n1@ab", After: 7}, {Mark: 9, Time: 4, Log: "n2@ab", Part: 4096, Own: true}}) {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		places, _, err := decodePiece(body, nil)
		if err == nil && len(places) > len(body) {
			t.Errorf("%d places in %d bytes", len(places), len(body))
		}
	})
}
