package textlines

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding/unicode"
)

// savedForms returns a text with LF line endings as various programs save it.
func savedForms(text string) map[string]string {
	wide := func(text string, order unicode.Endianness, mark unicode.BOMPolicy) string {
		encoded, _ := unicode.UTF16(order, mark).NewEncoder().String(text)
		return encoded
	}
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"plain":                text,
		"CR LF":                windows,
		"CR":                   strings.ReplaceAll(text, "\n", "\r"),
		"CR CR LF":             strings.ReplaceAll(text, "\n", "\r\r\n"),
		"no final line ending": strings.TrimSuffix(text, "\n"),
		"blank last lines":     windows + "\r\n \r\n",
		"Ctrl-Z":               windows + "\x1a",
		"byte order mark":      byteOrderMark + windows,
		"joined files":         byteOrderMark + strings.Replace(text, "\n", "\n"+byteOrderMark, 1),
		"UTF-16LE":             wide(windows, unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":             wide(text, unicode.BigEndian, unicode.UseBOM),
		"UTF-16LE, no mark":    wide(text, unicode.LittleEndian, unicode.IgnoreBOM),
		"UTF-16BE, no mark":    wide(windows, unicode.BigEndian, unicode.IgnoreBOM),
	}
}

// readLines returns the numbered lines that are not blank. If resume is set, it starts a new Reader for each line.
func readLines(r *Reader, file string, resume bool) (lines []string, err error) {
	for {
		line, err := r.Next()
		switch at := r.Position(); {
		case err != nil:
			return lines, err
		case line.TooLong:
			lines = append(lines, fmt.Sprint(at.Line, " too long"))
		case len(bytes.TrimSpace(line.Text)) > 0:
			lines = append(lines, fmt.Sprintf("%d %s", at.Line, line.Text))
		}
		if resume {
			at := r.Position()
			r = Resume(strings.NewReader(file[at.Offset:]), at)
		}
	}
}

func TestLinesOfEverySavedForm(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("x", MaxLineBytes)
	// In UTF-16, U+0A0A and U+0D00 contain the bytes of LF and CR.
	text := "Zoë \u0a0a\u0d00 😀\n\n" + longest + "\n" + longest + "x\n" + strings.Repeat(longest, 5) + "\n last\n"
	want := []string{"1 Zoë \u0a0a\u0d00 😀", "3 " + longest, "4 too long", "5 too long", "6  last"}
	for name, file := range savedForms(text) {
		for how, in := range map[string]io.Reader{
			"whole": strings.NewReader(file), "resumed": strings.NewReader(file),
			"byte by byte": iotest.DataErrReader(iotest.OneByteReader(strings.NewReader(file))),
		} {
			if got, err := readLines(Open(in), file, how == "resumed"); err != io.EOF || !slices.Equal(got, want) {
				t.Errorf("%s, %s: %.30q, %v", name, how, got, err)
			}
		}
	}
}

// FuzzMailboxFile checks that a file has the same lines however it arrives and wherever reading resumes.
func FuzzMailboxFile(f *testing.F) {
	for _, file := range savedForms("sep=;\na;\"b\nc\"\n;;\n\nd\n") {
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, file string) {
		lines, _ := readLines(Open(strings.NewReader(file)), file, false)
		resumed, err := readLines(Open(iotest.OneByteReader(strings.NewReader(file))), file, len(file) < 500)
		if err != io.EOF || !slices.Equal(lines, resumed) || strings.ContainsAny(strings.Join(lines, ""), "\r\n") {
			t.Fatalf("%q, then %q, %v", lines, resumed, err)
		}
	})
}
