package cli

import (
	"testing"
)

func TestQuote(t *testing.T) {
	if got, want := ShellQuote("O'Hara; rm $x"), `'O'\''Hara; rm $x'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
