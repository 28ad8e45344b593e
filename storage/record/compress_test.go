package record

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"reflect"
	"testing"
)

const storedPatient = `{"resourceType":"Patient","id":"9990000018","identifier":[{"system":` +
	`"https://fhir.nhs.uk/Id/nhs-number","value":"9990000018"}],"gender":"female","birthDate":"1970-01-02"}`

func TestStoredBodiesStayReadable(t *testing.T) {
	const sum = "2f78628c5f0762433d9e37eb969bdfc1dc1996f710a41ab79ec91c3a4419c267"
	if got := fmt.Sprintf("%x", sha256.Sum256(patientCodec().Bytes())); got != sum {
		t.Errorf("the dictionary has changed to %s, which corrupts stored patients", got)
	}
	stored, _ := hex.DecodeString(
		"01aa0115001824393939303030303031383a4e013e19044a830052a6051d513290035a94062437302d30312d3032227d")
	if got, err := Decompress(nil, stored); err != nil || string(got) != storedPatient {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestCompressChoosesWrites(t *testing.T) {
	for name, test := range map[string]struct {
		table Table
		body  []byte
		want  bool
	}{
		"a patient":     {Demographics, []byte(storedPatient), true},
		"a register":    {Register, []byte(storedPatient), true},
		"another table": {Settings, []byte(storedPatient), false},
		"empty":         {Demographics, nil, false},
		"no gain":       {Demographics, []byte("{}"), false},
		"at the limit":  {Demographics, make([]byte, maxCompressedBody), true},
		"over it":       {Demographics, make([]byte, maxCompressedBody+1), false},
	} {
		writes := []Write{{Key: Key{Subject: "a", Table: test.table}, Version: 1, Body: test.body}}
		c := Command{Kind: KindMutation, Mutation: Mutation{Writes: writes}}
		c.Mutation.Compress()
		c.Mutation.Compress()
		w := c.Mutation.Writes[0]
		if w.Compressed != test.want || writes[0].Compressed {
			t.Errorf("%s: compressed is %t, and %t in the caller's slice", name, w.Compressed, writes[0].Compressed)
		}
		if original, err := Decompress(nil, w.Body); test.want && !bytes.Equal(original, test.body) {
			t.Errorf("%s: the body has changed: %v", name, err)
		}
		encoded, _ := c.AppendBinary(nil)
		if decoded, err := DecodeCommand(encoded); err != nil || !reflect.DeepEqual(decoded, c) {
			t.Errorf("%s: the command has changed in the log: %v", name, err)
		}
	}
}

func FuzzCompress(f *testing.F) {
	for _, seed := range []string{"", "\x01", "\x01\xff\xff\xff\x0f", "\x02\x00", storedPatient, patientDictionary} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if got, _ := Decompress(nil, body); len(got) > maxCompressedBody {
			t.Fatalf("%d bytes became %d", len(body), len(got))
		}
		w := Write{Key: Key{Table: Demographics}, Version: 1, Body: body}
		if !w.Compress() {
			return
		}
		if got, err := Decompress([]byte("prefix"), w.Body); err != nil || string(got) != "prefix"+string(body) {
			t.Fatalf("got %q, %v", got, err)
		}
	})
}
