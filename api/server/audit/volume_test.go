package audit

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/klauspost/compress/flate"

	"vertebra/storage/record"
)

func testBlockBody(t testing.TB, at int64, entries ...[]byte) []byte {
	b := Block{Log: "n1@ab"}
	for i, entry := range entries {
		b.Lines = append(b.Lines, Line{Number: uint64(i + 1), Time: at * 1e6, entry: entry})
	}
	body, err := b.encode()
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// Even a volume of incompressible blocks fits in a mutation, together with the deletions of its blocks.
func TestVolumesAreBounded(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for _, size := range []int{1, 700, blockBytes + maxFrame} {
		var builder VolumeBuilder
		blocks := 0
		for entry := make([]byte, size); blocks <= volumeBlocks; blocks++ {
			_, _ = random.Read(entry)
			if !builder.Add(FoundBlock{Time: 7}, testBlockBody(t, 7, entry), OriginSigned, time.Time{}) {
				break
			}
		}
		v, err := builder.Finish()
		total := len(v.Manifest) + len(bytes.Join(v.Pages, nil)) + 320*blocks
		if err != nil || blocks == 0 || v.Link.Forged > 0 || total > record.MaxMutationBytes {
			t.Errorf("entries of %d bytes: %d blocks, %d bytes, %+v, %v", size, blocks, total, v.Link, err)
		}
	}
}

// FuzzSealedFormats passes the same bytes to the decoders of links, manifests, objects and pages.
func FuzzSealedFormats(f *testing.F) {
	keys, err := NewKeys(make([]byte, SecretBytes))
	if err != nil {
		f.Fatal(err)
	}
	var builder VolumeBuilder
	entry := appendEntry(nil, &Entry{User: "u"}, []record.Subject{"9000000009"})
	builder.Add(FoundBlock{Time: 7}, testBlockBody(f, 7, entry, entry), OriginSigned, time.Time{})
	v, _ := builder.Finish()
	link := keys.SignLink("audit/0", &v.Link)
	object, _ := keys.SealObject(link, v.Pages)
	for _, seed := range [][]byte{link, v.Manifest, object, builder.plain[0]} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, signed := keys.OpenLink("audit/0", 0, data); signed != bytes.Equal(data, link) {
			t.Errorf("the link is accepted: %t", signed)
		}
		if own, _, err := keys.OpenObject(data); err == nil && !bytes.Equal(own, link) {
			t.Error("a forged object is accepted")
		}
		manifest, _ := DecodeManifest(data)
		for _, p := range manifest {
			p.HasBlock(Fingerprint{})
			p.MayHaveUser("u")
		}
		var page bytes.Buffer
		_ = flate.StatelessDeflate(&page, data, true, nil)
		blocks, _ := (&Page{Hash: sha256.Sum256(page.Bytes()), Bytes: len(data)}).Open(page.Bytes())
		for _, b := range blocks {
			b.MayMatch(&Query{User: "u"})
		}
	})
}
