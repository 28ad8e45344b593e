package params

import (
	"fmt"
	"strings"
	"testing"
)

func TestValues(t *testing.T) {
	show := func(results ...any) string { return fmt.Sprintf("%v", results[:]) }
	for i, c := range []struct{ got, want string }{
		{show(CutPrefix("ge2024")), "[ge 2024]"},
		{show(CutPrefix("gt2024")), "[ gt2024]"},
		{show(CutPrefix("LE2024")), "[ LE2024]"},
		{show(CutPrefixFold("LE2024")), "[le 2024]"},
		{show(None.Lower(), Eq.Lower(), Ge.Lower(), Le.Lower()), "[true true true false]"},
		{show(None.Upper(), Eq.Upper(), Ge.Upper(), Le.Upper()), "[true true false true]"},
		{show(Token("s|a|b")), "[s a|b true]"},
		{show(Token("|a")), "[ a true]"},
		{show(Token("a")), "[ a false]"},
		{show(List([]string{"a,b", "", "c"})), "[[a b  c]]"},
		{show(Single(nil)), "[ true]"},
		{show(Single([]string{"a"})), "[a true]"},
		{show(Single([]string{"a", "a"})), "[ false]"},
		{show(Limit("", 5, 10)), "[5 true]"},
		{show(Limit("10", 5, 10)), "[10 true]"},
		{show(Limit("11", 5, 10)), "[0 false]"},
		{show(Limit("0", 5, 10)), "[0 false]"},
	} {
		if c.got != c.want {
			t.Errorf("case %d: got %s, want %s", i, c.got, c.want)
		}
	}
}

func FuzzSplittingLosesNothing(f *testing.F) {
	for _, seed := range []string{"", "g", "Ge2024", "eq|a", "\xffe", "İe"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if prefix, rest := CutPrefix(value); string(prefix)+rest != value {
			t.Errorf("CutPrefix: %q, %q", prefix, rest)
		}
		if prefix, rest := CutPrefixFold(value); !strings.EqualFold(string(prefix)+rest, value) {
			t.Errorf("CutPrefixFold: %q, %q", prefix, rest)
		}
		if system, code, ok := Token(value); ok && system+"|"+code != value || !ok && code != value {
			t.Errorf("Token: %q, %q", system, code)
		}
	})
}
