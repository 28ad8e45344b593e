package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// lookalikes describes characters that are easily mistaken for ASCII ones.
var lookalikes = []struct{ text, is string }{
	{"\u00a0", "a no-break space, which a web page or word processor put in place of a space"},
	{"\u201c", "curly quotation marks, which a word processor put in place of straight ones"},
	{"\u201d", "curly quotation marks, which a word processor put in place of straight ones"},
}

// Explain adds the line number and a likely cause, such as an invisible character, to a parse error. It returns nil if
// err is nil.
func Explain(text []byte, err error) error {
	if err == nil {
		return nil
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return fmt.Errorf("%w (the file is empty)", err)
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("```")) {
		return fmt.Errorf("%w (the text is inside code fences: remove the lines of ``` above and below)", err)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		err = fmt.Errorf("line %d: %w", lineAt(text, int(syntax.Offset)-1), err)
	} else if value, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("line %d: %w", lineAt(text, int(value.Offset)-1), err)
	}
	for _, u := range lookalikes {
		if at := strings.Index(string(text), u.text); at >= 0 {
			return fmt.Errorf("%w (line %d has %s)", err, lineAt(text, at), u.is)
		}
	}
	return err
}

// lineAt returns the line number of an offset, starting at 1.
func lineAt(text []byte, offset int) int {
	return 1 + bytes.Count(text[:min(max(offset, 0), len(text))], []byte("\n"))
}
