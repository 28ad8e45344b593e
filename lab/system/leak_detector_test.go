package system

import (
	"encoding/json"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode"

	"vertebra/api/fhir"
)

// leakDetector collects the NHS numbers, names and postcodes in requests and responses, so that tests can search logs
// and files for leaks.
type leakDetector struct {
	mu    sync.Mutex
	texts map[string]bool
}

// leastHidden is the minimum length of a value to search for in files. Shorter ones occur in ciphertext by chance.
const leastHidden = 7

var tenDigits = regexp.MustCompile(`\b\d{10}\b`)

// sampleFraction matches the decimals of a metric's value, where a rounding error such as 0.012345679000000009 looks like
// an NHS number.
var sampleFraction = regexp.MustCompile(`(?m)\.\d+(e-\d+)?$`)

// learn collects the identifying values in a URL or body.
func (i *leakDetector) learn(text string) {
	if plain, err := url.PathUnescape(text); err == nil {
		text = plain
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.texts == nil {
		i.texts = map[string]bool{}
	}
	for _, digits := range tenDigits.FindAllString(text, -1) {
		if _, ok := fhir.ParseNumber(digits); ok && digits != "9999999999" { // common in decimal fractions
			i.texts[digits] = true
		}
	}
	var body any
	if json.Unmarshal([]byte(text), &body) == nil {
		i.walk("", body)
	}
}

// walk collects the names and postcodes in the value of a JSON field.
func (i *leakDetector) walk(member string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for name, inner := range v {
			i.walk(name, inner)
		}
	case []any:
		for _, item := range v {
			i.walk(member, item)
		}
	case string:
		if slices.Contains([]string{"family", "given", "postalCode"}, member) && len(v) > 1 { // an initial is not identifying
			i.texts[v] = true
		}
	}
}

// in returns the lines of text that contain a collected value. A short value must match a whole word.
func (i *leakDetector) in(text string) (shown []string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for line := range strings.Lines(text) {
		for word := range strings.FieldsFuncSeq(line, func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) }) {
			if i.texts[word] {
				shown = append(shown, word+": "+line)
			}
		}
	}
	for secret := range i.texts {
		if len(secret) >= leastHidden && strings.Contains(text, secret) {
			shown = append(shown, secret)
		}
	}
	return shown
}

// hidden returns the forms in which values may appear in files, indexed by prefix.
func (i *leakDetector) hidden() map[[leastHidden]byte][]string {
	i.mu.Lock()
	defer i.mu.Unlock()
	begin := map[[leastHidden]byte][]string{}
	for secret := range i.texts {
		for _, form := range []string{secret, strings.ToLower(secret), strings.ToUpper(secret), strings.ReplaceAll(secret, " ", "")} {
			if len(form) < leastHidden {
				continue
			}
			start := [leastHidden]byte([]byte(form))
			if !slices.Contains(begin[start], form) {
				begin[start] = append(begin[start], form)
			}
		}
	}
	return begin
}

// inFiles returns the files in dir whose name or content has a collected value, and the number of bytes scanned.
func (i *leakDetector) inFiles(t *testing.T, dir string) (shown []string, size int) {
	t.Helper()
	hidden := i.hidden()
	look := func(path, what string) {
		for at := range len(what) - leastHidden + 1 {
			for _, secret := range hidden[[leastHidden]byte([]byte(what[at:at+leastHidden]))] {
				if strings.HasPrefix(what[at:], secret) {
					shown = append(shown, path+": "+secret)
				}
			}
		}
	}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		look(path, entry.Name())
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		size += len(data)
		look(path, string(data))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return shown, size
}

// Collected values are found as words in text and in any case in files, without false positives.
func TestLeakDetector(t *testing.T) {
	var people leakDetector
	people.learn("/Patient/9990000018?family=x")
	people.learn(`{"entry":[{"resource":{"name":[{"family":"May","given":["Jo","Alexandra"]}],"address":[{"line":["1 High Street"],"postalCode":"LS12 6AE"}]}}]}`)
	for text, want := range map[string]bool{
		"subject=9990000018": true, "GET /Patient/9990000018/x": true, "Dr May": true, "at LS12 6AE": true, "it may be": false, "Mayor of High Street": false, "9990000026": false,
	} {
		if shown := people.in(text); (shown != nil) != want {
			t.Errorf("%q shows %q", text, shown)
		}
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"a": "\x00ALEXANDRA\x00", "b": "ls12 6ae", "c": "x9990000018y", "d": "May Jo 9990000026", "alexandra.log": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	shown, size := people.inFiles(t, dir)
	if len(shown) != 4 || size != 48 {
		t.Errorf("%d bytes: %q", size, shown)
	}
}
