package invitations

import (
	"encoding/json"
	"slices"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

func declining(version uint64, code string, replaces map[fhir.Number]uint64) preferences {
	return preferences{Version: version, Declined: []fhir.Coding{{System: "urn:s", Code: code}}, Replaces: replaces}
}

func codes(p preferences) (all string) {
	for _, category := range p.Declined {
		all += category.Code
	}
	return all
}

func TestCombined(t *testing.T) {
	replacesFirst := declining(1, "b", map[fhir.Number]uint64{"1": 1})
	for _, c := range []struct {
		name string
		all  byNumber
		want string
	}{
		{"a merge", byNumber{"1": declining(1, "a", nil), "3": declining(1, "b", nil)}, "ab"},
		{"an update after it", byNumber{"1": declining(1, "a", nil), "3": replacesFirst}, "b"},
		{"a second merge", byNumber{"1": declining(1, "a", nil), "2": replacesFirst, "3": {}}, "b"},
		{"a refusal while the merge was undone", byNumber{"1": declining(2, "a", nil), "3": replacesFirst}, "ab"},
	} {
		if got := codes(c.all.combined("3")); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// oneRecord is a shard that returns the same record for every key.
type oneRecord struct {
	record.Reader
	record.Record
}

func (r oneRecord) Get(record.Key) (record.Record, bool, error) { return r.Record, true, nil }

func TestRestoreKeepsLaterRefusals(t *testing.T) {
	stored := func(p preferences) record.Record {
		body, _ := json.Marshal(p)
		return record.Record{Key: keyOf("1"), Version: p.Version, Body: body}
	}
	reapply := func(tx *txn.Tx) error { return reapplyRefusals(tx, stored(declining(2, "b", nil))) }
	m, err := txn.Run(oneRecord{Record: stored(declining(1, "a", nil))}, "1", reapply)
	if err != nil || len(m.Writes) != 1 {
		t.Fatal(m, err)
	}
	p, _ := table.Value(record.Record{Body: m.Writes[0].Body})
	if codes(p) != "ab" || p.Version != m.Writes[0].Version {
		t.Errorf("restored %+v", p)
	}
	if m, err := txn.Run(oneRecord{Record: stored(p)}, "1", reapply); err != nil || !m.IsZero() {
		t.Error("a second run is not idempotent:", m, err)
	}
}

// FuzzParse checks that a client can send back any response unchanged.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"resourceType":"Consent","status":"active","extension":[{"url":"urn:vertebra:channel","valueCode":"sms"}],
		"provision":{"type":"permit","provision":[{"type":"deny","code":[{"coding":[{"system":"urn:s","code":"a"}]}]}]}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if p, _, err := parse(body); err == nil && len(body) < 8<<10 {
			again, _, err := parse(p.response("9996200027").Body)
			if err != nil || again.Channel != p.Channel || !slices.Equal(again.Declined, p.Declined) {
				t.Errorf("%+v became %+v: %v", p, again, err)
			}
		}
	})
}
