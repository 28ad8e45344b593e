package index

import (
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

func TestFold(t *testing.T) {
	for in, want := range map[string]string{
		"":                   "",
		"SMITH":              "smith",
		"ATTSÖN":             "attson",
		"attisón":            "attison",
		"O’Brien":            "obrien",
		"O'BRIEN":            "obrien",
		"Anne-Marie":         "anne marie",
		"  St. John  Smythe": "st john smythe",
		"Łukasz Þórr":        "lukasz thorr",
		"Strauß":             "strauss",
		"Æthelred Cœur":      "aethelred coeur",
		"Đặng Nguyễn":        "dang nguyen",
		"Iſaac":              "isaac",
		"İpek Işık":          "ipek isik",
		"ﬁona":               "fiona",
		"e\u0301":            "e",
		"Ștefan Ħ. Ŋ":        "stefan h n",
		"DN17 2AB":           "dn17 2ab",
		"O´Brien":            "obrien",
		"OʼBrien":            "obrien",
		"Paraŉ":              "paran",
		"Kaʻiulani":          "kaiulani",
		"Hart‑Lowe":          "hart lowe",
		"ΠΑΠΑΔΟΠΟΥΛΟΣ":       "παπαδοπουλοσ",
		"Παπαδόπουλος":       "παπαδοπουλοσ",
	} {
		if got := Fold(in); got != want {
			t.Errorf("Fold(%q) = %q, want %q", in, got, want)
		}
	}
}

func TestSpell(t *testing.T) {
	for in, want := range map[string]string{
		"":                                  "",
		"O'Leary":                           "O'Leary",
		"O’Leary":                           "O'Leary",
		"O‘Leary":                           "O'Leary",
		"O´Leary":                           "O'Leary",
		"O`Leary":                           "O'Leary",
		"Oʼ\u200bLeary":                     "O'Leary",
		"Hart‐Lowe":                         "Hart-Lowe",
		"Hart–Lowe":                         "Hart-Lowe",
		"Hart\u2212Lowe":                    "Hart-Lowe",
		" van\u00a0der  Berg ":              "van der Berg",
		"Müller":                            "Müller",
		"Γιώργος":                           "Γιώργοσ",
		"\u202aAnne\u202c\u2009\u2003Marie": "Anne Marie",
	} {
		if got := NormalisePunctuation(in); got != want {
			t.Errorf("Spell(%q) = %q, want %q", in, got, want)
		}
	}
}

func TestSpellTwiceIsSpellOnce(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := rapid.OneOf(nameText(), rapid.StringOf(rapid.SampledFrom([]rune("aΣς’`´ʼ \u00a0\u00ad–-")))).Draw(t, "text")
		once := NormalisePunctuation(s)
		if twice := NormalisePunctuation(once); twice != once {
			t.Fatalf("Spell(%q) = %q, spelled again %q", s, once, twice)
		}
		if Fold(once) != Fold(s) {
			t.Fatalf("Fold(%q) = %q, and %q as it is spelled", s, Fold(s), Fold(once))
		}
	})
}

// nameText draws text with the letters that names are written with, and others.
func nameText() *rapid.Generator[string] {
	return rapid.StringOfN(rapid.OneOf(
		rapid.SampledFrom([]rune("abEOßÖøÆœłĐ'’.- \u0301ŉ")),
		rapid.Rune()), 0, 12, -1)
}

func TestFoldTwiceIsFoldOnce(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := nameText().Draw(t, "text")
		once := Fold(s)
		if twice := Fold(once); twice != once {
			t.Fatalf("Fold(%q) = %q, folded again %q", s, once, twice)
		}
		if strings.IndexByte(once, separator) >= 0 || once != strings.TrimSpace(once) {
			t.Fatalf("Fold(%q) = %q", s, once)
		}
	})
}

// FuzzFold checks that each normalisation is idempotent and yields valid UTF-8, and that typographic variants fold to
// the same value.
func FuzzFold(f *testing.F) {
	for _, name := range []string{"O’Leary", "ΠΑΠΠΆΣ", "Anne‐Marie  Zoë", "Mu\u0308ller", "İ", "\u00b4a\u0301", "ŉ", "ﬁ"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if !utf8.ValidString(name) {
			return
		}
		for form, of := range map[string]func(string) string{"Typed": NormaliseInput, "Spell": NormalisePunctuation, "Fold": Fold} {
			once := of(name)
			if again := of(once); again != once || !utf8.ValidString(once) {
				t.Fatalf("%s of %q is %q, and of that %q", form, name, once, again)
			}
		}
		if Fold(NormaliseInput(name)) != Fold(name) || Fold(NormalisePunctuation(name)) != Fold(name) {
			t.Fatalf("%q folds to %q, as it is stored to %q, as a keyboard has it to %q", name, Fold(name), Fold(NormaliseInput(name)), Fold(NormalisePunctuation(name)))
		}
		_ = PhoneticCodes(name)
	})
}
