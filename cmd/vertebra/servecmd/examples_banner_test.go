package servecmd

import (
	"testing"
)

func TestQuote(t *testing.T) {
	if got, want := quote("O'Hara; rm $x"), `'O'\''Hara; rm $x'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
