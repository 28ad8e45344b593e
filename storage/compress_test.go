package storage

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"reflect"
	"testing"

	"vertebra/storage/record"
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
	if got, err := decompress(nil, stored); err != nil || string(got) != storedPatient {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestCompressChoosesWrites(t *testing.T) {
	for name, test := range map[string]struct {
		table record.Table
		body  []byte
		want  bool
	}{
		"a patient":     {record.Demographics, []byte(storedPatient), true},
		"a register":    {record.Register, []byte(storedPatient), true},
		"another table": {record.Settings, []byte(storedPatient), false},
		"empty":         {record.Demographics, nil, false},
		"no gain":       {record.Demographics, []byte("{}"), false},
		"at the limit":  {record.Demographics, make([]byte, maxCompressedBody), true},
		"over it":       {record.Demographics, make([]byte, maxCompressedBody+1), false},
	} {
		writes := []record.Write{{Key: record.Key{Subject: "a", Table: test.table}, Version: 1, Body: test.body}}
		c := record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Writes: writes}}
		CompressWrites(&c.Mutation)
		CompressWrites(&c.Mutation)
		w := c.Mutation.Writes[0]
		if w.Compressed != test.want || writes[0].Compressed {
			t.Errorf("%s: compressed is %t, and %t in the caller's slice", name, w.Compressed, writes[0].Compressed)
		}
		if original, err := decompress(nil, w.Body); test.want && !bytes.Equal(original, test.body) {
			t.Errorf("%s: the body has changed: %v", name, err)
		}
		encoded, _ := c.AppendBinary(nil)
		if decoded, err := record.DecodeCommand(encoded); err != nil || !reflect.DeepEqual(decoded, c) {
			t.Errorf("%s: the command has changed in the log: %v", name, err)
		}
	}
}

func FuzzCompress(f *testing.F) {
	for _, seed := range []string{"", "\x01", "\x01\xff\xff\xff\x0f", "\x02\x00", storedPatient, patientDictionary} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if got, _ := decompress(nil, body); len(got) > record.MaxMutationBytes {
			t.Fatalf("%d bytes became %d", len(body), len(got))
		}
		w := record.Write{Key: record.Key{Table: record.Demographics}, Version: 1, Body: body}
		if !Compress(&w) {
			return
		}
		if got, err := decompress([]byte("prefix"), w.Body); err != nil || string(got) != "prefix"+string(body) {
			t.Fatalf("got %q, %v", got, err)
		}
	})
}
