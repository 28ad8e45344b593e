package textfile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

const mark = "\ufeff"

// encoded returns text in UTF-16, optionally with a byte order mark.
func encoded(t testing.TB, order unicode.Endianness, marked bool, text string) string {
	t.Helper()
	if marked {
		text = mark + text
	}
	wide, err := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return wide
}

// Every supported encoding decodes to the same text, whether read whole or streamed.
func TestEveryEncodingIsTheSameText(t *testing.T) {
	const text = "Müller 💉\r\nsecond \n"
	for name, saved := range map[string]string{
		"UTF-8": text, "UTF-8 with a mark": mark + text,
		"UTF-16LE with a mark": encoded(t, unicode.LittleEndian, true, text), "UTF-16BE with a mark": encoded(t, unicode.BigEndian, true, text),
	} {
		if got, err := ReadAll(strings.NewReader(saved)); err != nil || string(got) != text {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		stream := NewReader(iotest.OneByteReader(strings.NewReader(saved)))
		if got, err := io.ReadAll(stream); err != nil || string(got) != text {
			t.Errorf("%s as a stream: %q, %v", name, got, err)
		}
	}
}

func TestShortTexts(t *testing.T) {
	for saved, want := range map[string]string{"": "", "a": "a", "ab": "ab", mark: "", "\xff\xfe": "", "\xff\xfea\x00": "a"} {
		if got, err := ReadAll(strings.NewReader(saved)); err != nil || string(got) != want {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
}

func TestBinaryInputIsRejected(t *testing.T) {
	for name, test := range map[string]struct {
		saved string
		want  error
	}{
		"Windows-1252":              {"M\xfcller", ErrNotText},
		"an archive":                {"PK\x03\x04\x00\x00", ErrZeroBytes},
		"UTF-16 without a mark":     {encoded(t, unicode.LittleEndian, false, "text"), ErrZeroBytes},
		"UTF-32":                    {"\xff\xfe\x00\x00a\x00\x00\x00", ErrZeroBytes},
		"UTF-16 that was cut off":   {"\xff\xfea\x00b", ErrNotText},
		"half a pair in UTF-16":     {"\xff\xfea\x00\x3d\xd8a\x00", ErrNotText},
		"too long":                  {strings.Repeat("a", MaxBytes+1), ErrTooLarge},
		"too long, cut in a letter": {"a" + strings.Repeat("é", MaxBytes/2), ErrTooLarge},
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(test.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(path); !errors.Is(err, test.want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := Read(filepath.Join(t.TempDir(), "none")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no file: %v", err)
	}
	broken := errors.New("broken")
	if _, err := ReadAll(iotest.ErrReader(broken)); !errors.Is(err, broken) {
		t.Errorf("a broken pipe: %v", err)
	}
}

func TestFirstInvalidLine(t *testing.T) {
	for text, want := range map[string]int64{"": 0, "é\né": 0, "\xe9": 1, "é\r\n\r\n\xe9\n\xe9": 3, "a\r\xe9\r": 2, "a\n\xc3": 2} {
		if got, err := FirstInvalidLine(iotest.OneByteReader(strings.NewReader(text))); got != want || err != nil {
			t.Errorf("%q: line %d, %v", text, got, err)
		}
	}
}

func TestLines(t *testing.T) {
	if got := Lines([]byte("a \r\n\tb b\u00a0\rc\n")); !slices.Equal(got, []string{"a", "b b", "c", ""}) {
		t.Errorf("%q", got)
	}
}

// ReadAll returns only valid text, and agrees with NewReader.
func FuzzReadAll(f *testing.F) {
	for _, saved := range []string{"", "a\r\nb", mark + "{}", "\xff\xfe{\x00}\x00", "\xfe\xff\x00{\x00}", "{\x00}\x00", "\x00{\x00}", "M\xfcller"} {
		f.Add([]byte(saved))
	}
	f.Fuzz(func(t *testing.T, saved []byte) {
		text, err := ReadAll(bytes.NewReader(saved))
		if err != nil {
			return
		}
		if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
			t.Fatalf("%q is no text", text)
		}
		stream := NewReader(bytes.NewReader(saved))
		if again, err := io.ReadAll(stream); err != nil || !bytes.Equal(again, text) {
			t.Fatalf("a stream has %q, %v; want %q", again, err, text)
		}
	})
}
