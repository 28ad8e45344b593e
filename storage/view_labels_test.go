package storage

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"vertebra/storage/record"
)

// labelRig applies writes to a replica.
type labelRig struct {
	*replica
	t     *testing.T
	index uint64
}

func newLabelRig(t *testing.T) *labelRig {
	r := &labelRig{replica: openReplica(t, NewCrashableMemFS()), t: t}
	t.Cleanup(func() { r.close(t) })
	return r
}

// write stores the next version of a record, or deletes it if there are no postings.
func (r *labelRig) write(key record.Key, postings ...record.Posting) {
	r.index++
	w := record.Write{Key: key, Postings: postings}
	if len(postings) > 0 {
		w.Version = r.index
	}
	m := record.Mutation{Subject: key.Subject, Writes: []record.Write{w}}
	_, err := r.shard.Apply(r.index, 1, []record.Command{{Kind: record.KindMutation, Mutation: m}})
	must(r.t, err)
}

func (r *labelRig) labelled(at uint64, s *record.Selection) (rests []string, read int) {
	v, err := r.shard.View(at)
	must(r.t, err)
	defer v.Close()
	rests, read, err = v.labelled("s", s)
	must(r.t, err)
	return rests, read
}

// A selection finds exactly the records that have its labels at the view's index.
func TestLabelledMatchesModel(t *testing.T) {
	t.Parallel()
	r, rng := newLabelRig(t), rand.New(rand.NewPCG(1, 2))
	some := func(n int) (labels []record.Label) {
		for range n {
			labels = append(labels, []record.Label{0, 1, 256, math.MaxUint32}[rng.IntN(4)])
		}
		return labels
	}
	states := []map[string][]record.Label{{}}
	for range 400 {
		key := record.Key{Subject: "s", Table: record.Pointers, Rest: fmt.Sprint(rng.IntN(30))}
		state, labels := maps.Clone(states[r.index]), some(3)
		switch rng.IntN(5) {
		case 0:
			delete(state, key.Rest)
			r.write(key)
		case 1: // a neighbour
			key.Subject, key.Table = []record.Subject{"s", "s1"}[rng.IntN(2)], key.Table+1
			r.write(key, record.Labelled(key, labels...))
		default:
			state[key.Rest] = labels
			r.write(key, record.Labelled(key, labels...))
		}
		states = append(states, state)

		at, s := r.index-rng.Uint64N(min(r.index, 5)), &record.Selection{Table: record.Pointers}
		for range rng.IntN(4) {
			s.Labels = append(s.Labels, some(rng.IntN(3)))
		}
		var want []string
		for rest, labels := range states[at] {
			matches := true
			for i, allowed := range s.Labels {
				matches = matches && (len(allowed) == 0 || slices.Contains(allowed, labels[i]))
			}
			if matches {
				want = append(want, rest)
			}
		}
		slices.Sort(want)
		if got, _ := r.labelled(at, s); !slices.Equal(got, want) {
			t.Fatalf("%v at %d: got %v, want %v", s.Labels, at, got, want)
		}
	}
}

// A selection reads the postings of neither other labels nor, once it has seen them, former records.
func TestLabelledSkipsOtherKeys(t *testing.T) {
	t.Parallel()
	r := newLabelRig(t)
	for i := range 300 {
		key := record.Key{Subject: "s", Table: record.Pointers, Rest: fmt.Sprint(i)}
		r.write(key, record.Labelled(key, record.Label(i%3), record.Label(i)))
		if i%3 == 1 && i != 100 {
			r.write(key)
		}
	}
	for _, labels := range [][][]record.Label{{{1}}, {nil, {100}}} {
		s := &record.Selection{Table: record.Pointers, Labels: labels}
		r.labelled(r.index, s)
		if got, read := r.labelled(r.index, s); !slices.Equal(got, []string{"100"}) || read > 8 {
			t.Errorf("%v: got %v from %d postings", labels, got, read)
		}
	}
}
