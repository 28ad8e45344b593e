package tabulartest

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// form converts a table whose cells are separated by commas and whose lines end in LF.
type form func(table string) string

func replace(old, with string) form {
	return func(table string) string { return strings.ReplaceAll(table, old, with) }
}

func surround(before, after string) form {
	return func(table string) string { return before + table + after }
}

// cells replaces the cells that match a pattern. In the template, $0 is the cell.
func cells(pattern, template string) form {
	cell, whole := regexp.MustCompile(`[^,\n]+`), regexp.MustCompile("^"+pattern+"$")
	return func(table string) string {
		return cell.ReplaceAllStringFunc(table, func(text string) string { return whole.ReplaceAllString(text, template) })
	}
}

func utf16(order unicode.Endianness, mark unicode.BOMPolicy) form {
	return func(table string) string {
		encoded, _ := unicode.UTF16(order, mark).NewEncoder().String(table) // every character can be encoded
		return encoded
	}
}

// savedForms lists each form with the steps that produce it.
func savedForms() map[string][]form {
	windows, semicolons, tabs := replace("\n", "\r\n"), replace(",", ";"), replace(",", "\t")
	return map[string][]form{
		"CR LF":                 {windows},
		"CR":                    {replace("\n", "\r")},
		"CR CR LF":              {replace("\n", "\r\r\n")},
		"no final line ending":  {func(table string) string { return strings.TrimSuffix(table, "\n") }},
		"blank lines":           {replace("\n", "\n \n"), surround("\n", "\n")},
		"empty rows":            {surround(",,,\n", ",,,\n\"\",\"\"\n")},
		"Ctrl-Z":                {windows, surround("", "\x1a")},
		"byte order mark":       {windows, surround("\ufeff", "")},
		"mark on every line":    {replace("\n", "\n\ufeff"), surround("\ufeff", "")},
		"UTF-16LE with tabs":    {tabs, windows, utf16(unicode.LittleEndian, unicode.UseBOM)},
		"UTF-16BE":              {utf16(unicode.BigEndian, unicode.UseBOM)},
		"semicolons":            {semicolons},
		"tabs":                  {tabs},
		"declared separator":    {semicolons, surround("sep=;\n", "")},
		"quoted declaration":    {semicolons, surround("\"sep=;\"\n", "")},
		"quoted cells":          {cells(`.+`, `"$0"`)},
		"padded cells":          {cells(`.+`, " $0\u00a0")},
		"zero-width spaces":     {cells(`.+`, "$0\u200b")},
		"final separators":      {replace("\n", ",\n")},
		"numbers as decimals":   {cells(`0?(\d+)`, "$1.0")},
		"decimal commas":        {cells(`0?(\d+)`, "$1#0"), semicolons, replace("#", ",")},
		"numbers without zeros": {cells(`0(\d+)`, "$1")},
		"numbers as text":       {cells(`\d+`, "'$0")},
		"numbers as formulas":   {cells(`\d+`, `"=""$0"""`)},
		"grouped NHS numbers":   {cells(`(9\d\d)(\d{3})(\d{4})`, "$1 $2 $3")},
		"NHS number exponents":  {cells(`9(\d{9})`, "9.${1}E+09")},
		"typed postcodes":       {cells(`LS(\d+) (\d[A-Z]{2})`, "ls$1$2")},
	}
}

// unmarkedForms returns the forms in UTF-16 without a byte order mark, which only a mailbox accepts.
func unmarkedForms() map[string]form {
	return map[string]form{
		"UTF-16LE without mark": utf16(unicode.LittleEndian, unicode.IgnoreBOM),
		"UTF-16BE without mark": utf16(unicode.BigEndian, unicode.IgnoreBOM),
	}
}

// RunMailbox is like Run for a file that is sent to a mailbox, which may also be in UTF-16 without a byte order mark.
func RunMailbox[T any](t *testing.T, table string, read func(file string) (T, error)) T {
	t.Helper()
	want := Run(t, table, read)
	for name, save := range unmarkedForms() {
		if got, err := read(save(table)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v", name, got, err, want)
		}
	}
	return want
}

// RunCommand is like Run for the file of a command, which must name the cause when it rejects UTF-16 without a byte
// order mark.
func RunCommand[T any](t *testing.T, table string, read func(file string) (T, error)) T {
	t.Helper()
	for name, save := range unmarkedForms() {
		if _, err := read(save(table)); err == nil || !strings.Contains(err.Error(), "without a byte order mark") {
			t.Errorf("%s: %v", name, err)
		}
	}
	return Run(t, table, read)
}

// Run checks that read returns the same result for every saved form of a table as for the table itself, and returns that
// result. The table's cells are separated by commas and need no quotes, and each of its lines ends in LF.
func Run[T any](t *testing.T, table string, read func(file string) (T, error)) T {
	t.Helper()
	want, err := read(table)
	if err != nil {
		t.Fatal(err)
	}
	for name, steps := range savedForms() {
		file := table
		for _, step := range steps {
			file = step(file)
		}
		if got, err := read(file); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v", name, got, err, want)
		}
	}
	return want
}
