package paging

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

var errForeign = errors.New("foreign cursor")

func pagerOf(secret string) *Pager {
	return New(func(context.Context) ([]byte, error) { return []byte(secret), nil })
}

func listOf(name ...string) List { return List{Name: name, Invalid: errForeign} }

func TestCursorOpensOnAnotherNodeForItsListOnly(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		want := Cursor{"9990000018" + rapid.String().Draw(r, "position"), rapid.String().Draw(r, "note")}
		text, err := pagerOf("one").Seal(t.Context(), listOf("a", "b"), want)
		raw, _ := base64.RawURLEncoding.DecodeString(text[1:])
		if err != nil || strings.Contains(text+string(raw), "9990000018") || url.QueryEscape(text) != text {
			r.Fatalf("sealed as %q: %v", text, err)
		}
		if got, err := pagerOf("one").Open(t.Context(), listOf("a", "b"), text); got != want || err != nil {
			r.Fatalf("opened as %q: %v", got, err)
		}
		raw[rapid.IntRange(0, len(raw)-1).Draw(r, "byte")] ^= 1
		for name, c := range map[string]struct {
			secret, text string
			list         List
		}{
			"another cluster": {"two", text, listOf("a", "b")},
			"another list":    {"one", text, listOf("ab")},
			"a changed bit":   {"one", "s" + base64.RawURLEncoding.EncodeToString(raw), listOf("a", "b")},
		} {
			if _, err := pagerOf(c.secret).Open(t.Context(), c.list, c.text); !errors.Is(err, errForeign) {
				r.Errorf("%s: error %v", name, err)
			}
		}
	})
}

func TestACallerCannotChooseAPosition(t *testing.T) {
	sealed, err := pagerOf("one").SealNumber(t.Context(), listOf(), "9990000018")
	if err != nil {
		t.Fatal(err)
	}
	if n, err := pagerOf("one").OpenNumber(t.Context(), listOf(), sealed); n != 9990000018 || err != nil {
		t.Errorf("the sealed cursor opens as %d: %v", n, err)
	}
	position := "p" + strconv.FormatInt(9990000018, 36)
	if n, err := pagerOf("one").OpenNumber(t.Context(), listOf(), position); !errors.Is(err, errForeign) {
		t.Errorf("the bare position opens as %d: %v", n, err)
	}
}

func FuzzOpen(f *testing.F) {
	p, l := pagerOf("one"), listOf()
	sealed, _ := p.SealNumber(f.Context(), l, "9990000018")
	for _, seed := range []string{"", "s", "p", "pzzzzzzz", "p4lb2r1s", sealed, sealed[:50]} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := p.OpenNumber(t.Context(), l, text); n < -1 || n > 9_999_999_999 || err != nil && !errors.Is(err, errForeign) {
			t.Errorf("%q opens as %d: %v", text, n, err)
		}
	})
}

func TestWindowsListEveryItemOnce(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		sizes := rapid.MapOf(rapid.StringMatching(`[a-d]{1,3}`), rapid.IntRange(0, 12)).Draw(r, "sizes")
		want, count := slices.Sorted(maps.Keys(sizes)), rapid.IntRange(1, 5).Draw(r, "count")
		var got []string
		for after, more := "", true; more; {
			w := NewWindow[string](after, count, 10)
			for _, position := range rapid.Permutation(slices.Concat(want, want)).Draw(r, "order") {
				w.Add(position, sizes[position], position)
			}
			page, size := w.Items(), 0
			for _, position := range page {
				size += sizes[position]
			}
			if len(page) > count || len(page) > 1 && size > 10 || len(page) == 0 && len(want) > 0 {
				r.Fatalf("page %q of size %d", page, size)
			}
			got, after, more = append(got, page...), w.Last(), w.More()
		}
		if !slices.Equal(got, want) {
			r.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestReversedOrders(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		text, micros := rapid.StringMatching(`[0-2]{0,3}`), rapid.Int64Range(math.MinInt64/2, math.MaxInt64/2)
		if a, b := text.Draw(r, "a"), text.Draw(r, "b"); a < b && Descending(a)+"a" <= Descending(b)+"z" {
			r.Errorf("%q does not follow %q", a, b)
		}
		a, b := micros.Draw(r, "a"), micros.Draw(r, "b")
		if a < b && NewestFirst(time.UnixMicro(a)) <= NewestFirst(time.UnixMicro(b)) {
			r.Errorf("%d does not follow %d", a, b)
		}
	})
}
