package pointers

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"vertebra/api/framework/service"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage/record"
)

// Each patient has a point, which is spread evenly, and depends only on the NHS number. A pointer has one posting, whose
// value is its producer and its patient's point. A range of points is therefore one short scan in the shards of its slots,
// and means the same after a split or a merge of shards.

const (
	// slotPoints is the number of points in each slot, and points that of all of them.
	slotPoints = 1 << 16
	points     = record.Slots * slotPoints

	inventoryQuery = "pointers/inventory"
	// inventoryBackfill is the stored name of the backfill that adds the posting to older pointers.
	inventoryBackfill = "pointer-inventory"
	// maxInventoryPostings bounds a search that filters by type, and so may match few of the postings that it scans.
	maxInventoryPostings = 20_000
)

func newInventoryBackfill() service.Backfill {
	return service.Backfill{Name: inventoryBackfill, Since: versions.Release10, Table: record.Pointers, Update: reindex}
}

// pointOf returns a patient's point. It starts with the slot, so that a page reads records that are stored together.
// Points are stored, so the function must not change.
func pointOf(person record.Subject) int {
	return int(person.Slot())*slotPoints + int(crc32.ChecksumIEEE([]byte(person))%slotPoints)
}

// inventoryPlace returns the value of fieldPlace. No producer has a hyphen.
func inventoryPlace(producer string, point int) string {
	return fmt.Sprintf("%s-%07x", producer, point)
}

// inventoryArgs selects the patients with points from First to Last who have a producer's pointers of the given types.
type inventoryArgs struct {
	Producer string   `json:"producer"`
	Types    []string `json:"types"`
	First    int      `json:"first"`
	Last     int      `json:"last"`
	Limit    int      `json:"limit"`
}

// makeInventoryQuery is the index.QueryMaker of inventoryQuery.
func makeInventoryQuery(encoded []byte) (*index.Query, error) {
	var args inventoryArgs
	if err := json.Unmarshal(encoded, &args); err != nil {
		return nil, err
	}
	return args.query(), nil
}

func (a inventoryArgs) query() *index.Query {
	encoded, _ := json.Marshal(a) // only strings and numbers
	places := []string{inventoryPlace(a.Producer, a.First), inventoryPlace(a.Producer, a.Last)}
	q := &index.Query{
		Profile: documentProfile, Limit: a.Limit, Name: inventoryQuery, Args: encoded,
		Slots: &index.SlotRange{Low: uint16(a.First / slotPoints), High: uint16(a.Last / slotPoints)},
		Any:   [][]index.Criterion{{{Fields: []index.Field{fieldPlace}, Op: index.Range, Values: places}}},
		Check: func(d index.Document) (index.Match, bool) {
			match := index.Match{Subject: strings.Clone(d.First(fieldPatient)), Score: 1}
			return match, slices.Contains(a.Types, d.First(fieldType))
		},
	}
	if a.First < a.Last { // a single point cannot be narrowed
		q.MaxPostings = maxInventoryPostings
	}
	return q
}
