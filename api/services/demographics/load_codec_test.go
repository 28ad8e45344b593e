package demographics_test

import (
	"reflect"
	"testing"
	"time"

	"vertebra/api/services/demographics"
)

// checkSeedEncoding checks that a result of ParseSeed survives its encoding.
func checkSeedEncoding(t *testing.T, seed demographics.Seed) {
	t.Helper()
	decoded, err := demographics.DecodeSeed(seed.Append(nil), time.Time{})
	if err != nil || !reflect.DeepEqual(decoded, seed) {
		t.Fatalf("decoded %+v, %v; want %+v", decoded, err, seed)
	}
}

func FuzzDecodeSeed(f *testing.F) {
	seed, err := demographics.ParseSeed([]byte(`{"resource":{"resourceType":"Patient","id":"9990000018",
		"meta":{"versionId":"7","security":[{"code":"R"}]},"deceasedBoolean":false,
		"identifier":[{"system":"urn:vertebra:own-id","value":"a"}]},
		"pds":{"supersededBy":"9990000026","invalidated":false,"announce":true,
		"history":{"name":[{"family":"A"}],"address":[{"postalCode":"B"}],"telecom":[{"value":"1"}]},
		"hidden":{"gender":["male"],"birthDate":["1970-01-01"]}}}`))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed.Append(nil))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		checkSeedEncoding(t, seed)
		if _, err := demographics.DecodeSeed(encoded, time.Time{}); err != nil {
			return
		}
		if _, err := demographics.DecodeSeed(encoded[:len(encoded)-1], time.Time{}); err == nil {
			t.Fatal("a truncated seed was accepted")
		}
	})
}
