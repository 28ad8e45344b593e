package storage

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"vertebra/storage/record"
)

func TestStoredMessagesStayReadable(t *testing.T) {
	const sum = "f38ebb1387da2ffd155e8d95a1ce0181aba906c3455493085751290e2b339624"
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(messageDictionary))); got != sum {
		t.Errorf("the dictionary has changed to %s, which corrupts stored messages", got)
	}
	if got, err := decompress(nil, []byte("\x02\x0b\x02\x0a\x08>")); err != nil || string(got) != "<Signature>" {
		t.Errorf("got %q, %v", got, err)
	}
	if got := fmt.Sprintf("%x", appendDeltaHeader(nil, []byte("a"))); got != "03a98c6e5b" {
		t.Errorf("the header of a delta is %s", got)
	}
}

// summaryVersion returns a body that differs little from that of the previous version.
func summaryVersion(version uint64) []byte {
	var body []byte
	for i := version; i < version+20; i++ {
		body = fmt.Appendf(body, "<td>%x</td>", sha256.Sum256(fmt.Append(nil, i)))
	}
	return body
}

// deltaRig writes versions of one summary.
type deltaRig struct {
	*replica
	t   *testing.T
	key record.Key
}

func newDeltaRig(t *testing.T) deltaRig {
	r := deltaRig{openReplica(t, NewCrashableMemFS()), t, record.Key{Subject: "ann", Table: record.Summaries}}
	t.Cleanup(func() { r.close(t) })
	return r
}

// prepare returns the compressed mutation that writes a version.
func (r deltaRig) prepare(version uint64, keep bool) record.Mutation {
	v, err := r.shard.View(r.shard.AppliedIndex())
	must(r.t, err)
	defer v.Close()
	w := record.Write{Key: r.key, Version: version, KeepHistory: keep, Attributes: []byte("a"), Body: summaryVersion(version)}
	m := record.Mutation{Subject: r.key.Subject, Writes: []record.Write{w}}
	must(r.t, CompressMessages(&m, v))
	return m
}

func (r deltaRig) run(c record.Command) record.Result {
	results, err := r.shard.Apply(r.shard.AppliedIndex()+1, 1, []record.Command{c})
	must(r.t, err)
	return results[0]
}

func (r deltaRig) write(m record.Mutation) record.Result {
	return r.run(record.Command{Kind: record.KindMutation, Mutation: m})
}

// history returns the number of readable versions, after comparing them with the originals.
func (r deltaRig) history() (count int, _ error) {
	v, err := r.shard.View(r.shard.AppliedIndex())
	must(r.t, err)
	defer v.Close()
	for rec, err := range v.History(r.key) {
		if err != nil {
			return count, err
		}
		count++
		if !bytes.Equal(rec.Body, summaryVersion(rec.Version)) || string(rec.Attributes) != "a" {
			r.t.Errorf("version %d has changed", rec.Version)
		}
	}
	return count, nil
}

func TestDeltasSurviveCollection(t *testing.T) {
	r := newDeltaRig(t)
	const versions, unkept = 30, 13
	for version := uint64(1); version <= versions; version++ {
		m := r.prepare(version, version != unkept)
		body := m.Writes[0].Body
		if want := version%8 != 1 && version != unkept; (body[0] == deltaNumber) != want || want && len(body) > 500 {
			t.Errorf("version %d has format %d and %d bytes", version, body[0], len(body))
		}
		r.write(m)
		r.run(record.Command{Kind: record.KindCollect, Floor: r.shard.AppliedIndex()})
	}
	if count, err := r.history(); err != nil || count != versions-1 {
		t.Errorf("%d versions: %v", count, err)
	}
	r.flush(t)
	r.check(t)
}

// A record that was deleted and written again can have the version number that a delta was computed for.
func TestDeltaNeedsItsOwnBase(t *testing.T) {
	r := newDeltaRig(t)
	first := r.prepare(1, true)
	r.write(first)
	second := r.prepare(2, true)
	r.write(record.Mutation{Subject: r.key.Subject, Writes: []record.Write{{Key: r.key}}})
	r.write(record.Mutation{Subject: r.key.Subject, Writes: []record.Write{{Key: r.key, Version: 1, Body: summaryVersion(50)}}})
	if r.write(second).Conflict == nil {
		t.Fatal("the delta was applied to another base")
	}
	second.Writes[0].SameDocument = 0
	r.write(second)
	if count, err := r.history(); count != 0 || !errors.Is(err, ErrCorrupt) {
		t.Errorf("read %d versions from the wrong base: %v", count, err)
	}
}
