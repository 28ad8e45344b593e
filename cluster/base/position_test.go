package base

import (
	"errors"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

func drawPosition(t *rapid.T) Position {
	var p Position
	for range rapid.IntRange(0, 6).Draw(t, "places") {
		p = p.With(LogPosition{
			Shard:      ShardID(rapid.IntRange(0, 9).Draw(t, "shard")),
			Generation: uint32(rapid.IntRange(0, 2).Draw(t, "generation")),
			Index:      rapid.Uint64Range(1, 1<<40).Draw(t, "index"),
		})
	}
	return p
}

func TestPositionRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		p := drawPosition(t)
		back, err := ParsePosition(p.String())
		if err != nil || back.String() != p.String() {
			t.Fatalf("%v came back as %v, %v", p, back, err)
		}
	})
}

func TestPositionJoinIsALeastUpperBound(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		p, q := drawPosition(t), drawPosition(t)
		both := p.Join(q)
		for shard := range ShardID(10) {
			got, a, b := both.Of(shard), p.Of(shard), q.Of(shard)
			if got.Generation != max(a.Generation, b.Generation) || got.Index != max(a.Index, b.Index) {
				t.Fatalf("shard %d: %v of %v and %v", shard, got, a, b)
			}
		}
		if p.String() != Position(p).String() || both.String() != q.Join(p).String() {
			t.Fatal("join changed an operand or depends on their order")
		}
	})
}

func TestParsePositionRejectsInvalidInput(t *testing.T) {
	for _, s := range []string{"!", "A", "AQ==", "Ag", "AQE", "AQEA", "AQ\n", "AQEA_____________w"} {
		if p, err := ParsePosition(s); !errors.Is(err, ErrBadPosition) {
			t.Errorf("%q: %v, %v", s, p, err)
		}
	}
}

func FuzzParsePosition(f *testing.F) {
	f.Add("")
	f.Add(Position{}.With(LogPosition{1, 0, 7}).With(LogPosition{3, 1, 900}).String())
	f.Fuzz(func(t *testing.T, s string) {
		p, err := ParsePosition(s)
		if err != nil {
			return
		}
		if again, err := ParsePosition(p.String()); err != nil || again.String() != p.String() {
			t.Fatalf("%q: %v, %v", s, again, err)
		}
	})
}
