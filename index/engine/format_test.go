package engine

import (
	"errors"
	"testing"

	"vertebra/index"
)

func TestIndexWithAnotherProfileFormatIsOutdated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		built, opened uint8
		want          error
	}{{0, 0, nil}, {2, 2, nil}, {0, 2, index.ErrOutdated}, {2, 3, index.ErrOutdated}, {2, 0, index.ErrOutdated}} {
		dir := t.TempDir()
		e, err := Open(Options{Dir: dir, Profiles: []*index.Profile{{Number: 1, Format: c.built}}})
		if err != nil {
			t.Fatal(err)
		}
		flush(t, e)
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
		if e, err = Open(Options{Dir: dir, Profiles: []*index.Profile{{Number: 1, Format: c.opened}}}); err == nil {
			err = e.Close()
		}
		if !errors.Is(err, c.want) {
			t.Errorf("built with format %d, opened with %d: error %v, want %v", c.built, c.opened, err, c.want)
		}
	}
}
