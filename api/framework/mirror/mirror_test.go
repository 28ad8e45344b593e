package mirror

import (
	"testing"

	"vertebra/storage/record"
)

type bodies struct{ all string }

func (b *bodies) Put(_ record.Key, body []byte) { b.all += string(body) }

func TestReadersNeverSeePartOfAReload(t *testing.T) {
	f := NewFollower(func() Mirror { return &bodies{} })
	put := func(body string) func() { return func() { f.Put(record.Key{}, []byte(body)) } }
	for i, step := range []struct {
		do   func()
		want string
	}{{put("a"), "a"}, {f.Reset, "a"}, {put("b"), "a"}, {f.Reloaded, "b"}, {put("c"), "bc"}} {
		step.do()
		if got := f.Current().(*bodies).all; got != step.want {
			t.Errorf("step %d: the mirror has %q, want %q", i, got, step.want)
		}
	}
}
