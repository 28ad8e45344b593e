package lz

import (
	"bytes"
	"encoding/base64"
	"math/rand/v2"
	"strings"
	"testing"
)

const (
	testText = `{"resourceType":"Bundle","id":"","data":"<Signature><X509Certificate>`
	testUUID = "0123abcd-4567-89ef-0123-456789abcdef"
)

// Stored blocks must keep their meaning.
func TestFormat(t *testing.T) {
	const packed = "\x01\x23\xab\xcd\x45\x67\x89\xef\x01\x23\x45\x67\x89\xab\xcd\xef"
	d := NewDictionary("0123456789")
	for name, test := range map[string]struct{ block, want string }{
		"empty":          {"\x00\x00", ""},
		"literals":       {"\x02\x10hi", "hi"},
		"dictionary":     {"\x03\x01\x03\x07\x00\x00", "789"},
		"base":           {"\x02\x01\x02\x0b\x00\x00", "as"},
		"overlap":        {"\x07\x11xy\x05\x0e\x00\x00", "xyxyxyx"},
		"resume":         {"\x05\x02\x02\x0ax\x02\x00", "01x23"},
		"skip":           {"\x05\x02\x02\x0bx\x02\x00", "01x34"},
		"lower UUID":     {"\x24\x04" + packed + "\x00", testUUID},
		"upper UUID":     {"\x24\x05" + packed + "\x00", strings.ToUpper(testUUID)},
		"base64":         {"\x04\x06\x03\x18abc\x00", "YWJj"},
		"nested base64":  {"\x08\x06\x06\x06\x03\x18abc\x10de\x00", "WVdKamRl"},
		"longer address": {"\x81\x80\x04\x09x\xff\xff\x03\x0e\x00\x01\x01\x01\x00\x00\x00", strings.Repeat("x", 1<<16) + "1"},
	} {
		if got, err := d.Decode([]byte(">"), []byte("base"), []byte(test.block)); err != nil || string(got) != ">"+test.want {
			t.Errorf("%s: got %.40q, %v", name, got, err)
		}
	}
	for name, block := range map[string]string{
		"nothing":            "",
		"no end":             "\x00",
		"too short":          "\x03\x10hi",
		"too long":           "\x01\x10hi",
		"trailing bytes":     "\x00\x00\x00",
		"over the limit":     "\x81\x80\x40\x09x\x80\x80\x40\x0e\x00\x00",
		"across parts":       "\x02\x01\x02\x09\x00\x00",
		"ahead of output":    "\x02\x01\x02\x0e\x00\x00",
		"unknown kind":       "\x00\x07\x00",
		"short UUID":         "\x24\x04\x01\x00",
		"nested three times": "\x00\x06\x00\x06\x00\x06\x00\x00\x00\x00\x00",
	} {
		if got, err := d.Decode(nil, []byte("base"), []byte(block)); err == nil {
			t.Errorf("%s: got %.40q", name, got)
		}
	}
}

func roundTrip(t *testing.T, d *Dictionary, base, message []byte) (size int) {
	t.Helper()
	block := d.Encode(nil, base, message)
	if got, err := d.Decode(nil, base, block); err != nil || !bytes.Equal(got, message) {
		t.Fatalf("%.200q became %.200q: %v", message, got, err)
	}
	return len(block)
}

func randomBytes(rng *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return b
}

// randomMessage returns a mixture of everything for which the format has an operation, and of near misses.
func randomMessage(rng *rand.Rand, base []byte, size, depth int) (b []byte) {
	part := func(text []byte) []byte {
		from := rng.IntN(len(text) + 1)
		return text[from:min(from+rng.IntN(200), len(text))]
	}
	for len(b) < size {
		switch rng.IntN(8) {
		case 0:
			b = append(b, part([]byte(testText))...)
		case 1:
			b = append(b, part(base)...)
		case 2:
			b = append(b, part(b)...)
		case 3:
			b = appendUUID(append(b, '"'), randomBytes(rng, uuidBytes), opLowerUUID+rng.IntN(2))
		case 4:
			if depth <= maxDepth {
				b = base64.StdEncoding.AppendEncode(append(b, '>'), randomMessage(rng, nil, rng.IntN(100), depth+1))
			}
		case 5:
			b = append(b, bytes.Repeat(randomBytes(rng, 1+rng.IntN(3)), rng.IntN(30))...)
		case 6:
			b = append(b, randomBytes(rng, 1+rng.IntN(20))...)
			b[len(b)-1-rng.IntN(min(len(b), 50))] = "aF-="[rng.IntN(4)]
		default:
			b = append(b, '"')
		}
	}
	return b
}

func TestRoundTrip(t *testing.T) {
	rng, d := rand.New(rand.NewPCG(1, 2)), NewDictionary(testText)
	for i := range 1000 {
		size := i
		if i%200 == 0 {
			size = 40_000 + 50*i // addresses become longer
		}
		base := randomMessage(rng, nil, size*rng.IntN(2), 0)
		roundTrip(t, d, base, randomMessage(rng, base, size, 0))
	}
	largest := randomBytes(rng, MaxSize)
	if size := roundTrip(t, d, largest, largest); size > 100 {
		t.Errorf("an unchanged message has %d bytes", size)
	}
}

func TestSignatureTakesLittleMoreThanItsBits(t *testing.T) {
	certificate := base64.StdEncoding.EncodeToString(randomBytes(rand.New(rand.NewPCG(1, 2)), 900))
	signature := base64.StdEncoding.EncodeToString([]byte("<Signature><X509Certificate>" + certificate + "</X509Certificate>"))
	message := `{"resourceType":"Bundle","id":"` + testUUID + `","data":"` + signature + `"}`
	if size := roundTrip(t, NewDictionary(testText), nil, []byte(message)); size > 1000 {
		t.Errorf("%d bytes became %d", len(message), size)
	}
}

func FuzzCodec(f *testing.F) {
	f.Add([]byte("base"), []byte("\x08\x06\x06\x06\x03\x18abc\x10de\x00"))
	f.Add([]byte(testUUID), randomMessage(rand.New(rand.NewPCG(1, 2)), nil, 500, 0))
	d := NewDictionary(testText)
	f.Fuzz(func(t *testing.T, base, b []byte) {
		if got, _ := d.Decode(nil, base, b); len(got) > MaxSize {
			t.Fatalf("%d bytes became %d", len(b), len(got))
		}
		roundTrip(t, d, base[:min(len(base), MaxSize)], b[:min(len(b), MaxSize)])
	})
}
