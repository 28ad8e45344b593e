package visibility

import (
	"regexp"
	"strings"
)

// unitTerm is one factor of a UCUM unit: a small number, a power of ten, or an atom with an optional prefix and exponent.
// The atoms are those of clinical use. UCUM's grammar alone would accept any word.
const unitTerm = `\(?(\d{1,4}|10[*^][+-]?\d{1,2}|\d{0,4}(` +
	`(da|[YZEPTGMkhdcmunpfazy])?(m|s|g|rad|K|C|cd|mol|sr|Hz|N|Pa|J|W|A|V|F|Ohm|S|Wb|Cel|T|H|lm|lx|Bq|Gy|Sv|l|L|t|bar|u|eV|` +
	`cal|eq|osm|kat|U|B|Ci|R|RAD|REM|P|St|dyn|bit|By|g%|m\[Hg\]|m\[H2O\]|\[iU\]|\[IU\]|B\[SPL\])|` +
	`%|min|h|d|wk|mo|a|mo_j|mo_g|a_j|a_g|deg|atm|` +
	`\[(pH|degF|Cal|ppth|ppm|ppb|pptr|HPF|LPF|CFU|PFU|BAU|AU|FEU|ELU|EU|APL'U|GPL'U|MPL'U|arb'U|USP'U|beth'U|drp|diop|p'diop|` +
	`Ch|MET|psi|PRU|wood'U|hnsf'U|(in|ft|yd|mi)_i|(lb|oz|stone)_av|(foz|pt|gal)_(br|us)|(tsp|tbs|cup)_(us|m))\]` +
	`)([+-]?\d)?)\)?`

var (
	unit       = regexp.MustCompile(`^/?` + unitTerm + `([./]` + unitTerm + `){0,7}$`)
	annotation = regexp.MustCompile(`\{[^{}]*\}`)
)

// isUnit reports whether a code is a UCUM unit without annotations.
func isUnit(code string) bool {
	return unit.MatchString(code) && !longNumber.MatchString(strings.NewReplacer("/", "", "(", "", ")", "").Replace(code))
}

// withoutAnnotations removes the annotations of a UCUM unit, which are free text. They do not change the unit's value:
// one that stands alone equals 1.
func withoutAnnotations(code string) string {
	if !strings.Contains(code, "{") {
		return code
	}
	var out strings.Builder
	for i, part := range annotation.Split(code, -1) {
		if before := out.String(); i > 0 && (before == "" || strings.ContainsAny(before[len(before)-1:], "./(")) {
			out.WriteByte('1')
		}
		out.WriteString(part)
	}
	return out.String()
}
