package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"vertebra/index"
)

// unreadable truncates an engine's mapped files. Reading past the end of a mapped file raises the same signal as a bad
// sector.
func unreadable(t *testing.T, dir string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.zap"))
	if err != nil || len(files) == 0 {
		t.Fatalf("the files are %q, %v", files, err)
	}
	for _, f := range files {
		if err := os.Truncate(f, 0); err != nil {
			t.Fatal(err)
		}
	}
}

func manyNamed(shard uint16, from, to uint64) (updates []entry) {
	for i := from; i <= to; i++ {
		updates = append(updates, entry{Shard: shard, Index: i, ID: fmt.Sprint(i), Profile: 1, Document: named(fmt.Sprintf("f%d", i%97), "19700101")})
	}
	return updates
}

// An unreadable page makes every read operation return an error instead of killing the process.
func TestPageThatCannotBeRead(t *testing.T) {
	for name, read := range map[string]func(e *Engine) error{
		"search": func(e *Engine) error {
			return candidates(t.Context(), e, &index.Query{Profile: person(), Any: [][]index.Criterion{{is(family, "f5")}}}, []uint16{1},
				func(uint16, string) bool { return true })
		},
		"check": func(e *Engine) error {
			return e.Digests(t.Context(), func(uint16, uint8, string, index.TermDigest) bool { return true })
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := open(t, Options{})
			feed(t, e, manyNamed(1, 1, 3000)...)
			flush(t, e)
			unreadable(t, e.options.Dir)
			if err := read(e); !errors.Is(err, index.ErrDamaged) {
				t.Fatalf("an index that cannot be read: %v", err)
			}
		})
	}
}

// An unreadable page in a background loop fails the engine but not the process.
func TestUnreadablePageInBackgroundLoop(t *testing.T) {
	for name, meet := range map[string]func(e *Engine){
		"a batch that removes documents": func(e *Engine) { _ = e.Wipe(1, 1, Position{1, 4001}) },
		"a merge":                        func(e *Engine) { go func() { _ = e.scorch().ForceMerge(context.Background(), nil) }() },
	} {
		t.Run(name, func(t *testing.T) {
			e, err := Open(Options{Dir: t.TempDir(), Profiles: []*index.Profile{person()}, BatchInterval: time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			for i := range uint64(4) {
				feed(t, e, manyNamed(1, 1000*i+1, 1000*i+1000)...)
				flush(t, e)
			}
			unreadable(t, e.options.Dir)
			meet(e)
			waitUntil(t, func() bool { return e.failure.Load() != nil })
			_ = e.Close() // its files are gone
		})
	}
}

// Open detects an unreadable file before bleve uses it.
func TestOpenReadsBeforeItMaps(t *testing.T) {
	for name, harm := range map[string]func(t *testing.T, file string){
		"a byte of it changed": func(t *testing.T, file string) {
			content, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			content[len(content)/2] ^= 1
			if err := os.WriteFile(file, content, 0o600); err != nil {
				t.Fatal(err)
			}
		},
		"its end is missing": func(t *testing.T, file string) {
			info, err := os.Stat(file)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(file, info.Size()-footerBytes/2); err != nil {
				t.Fatal(err)
			}
		},
		// A directory can be opened but not read, like a file on a bad sector.
		"it gives an error": func(t *testing.T, file string) {
			if err := errors.Join(os.Remove(file), os.Mkdir(file, 0o700)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for _, kind := range []string{"*.zap", rootFile} {
			t.Run(kind+": "+name, func(t *testing.T) {
				dir := t.TempDir()
				e, err := Open(Options{Dir: dir, Profiles: []*index.Profile{person()}})
				if err != nil {
					t.Fatal(err)
				}
				feed(t, e, manyNamed(1, 1, 3000)...)
				flush(t, e)
				if err := e.Close(); err != nil {
					t.Fatal(err)
				}
				files, err := filepath.Glob(filepath.Join(dir, kind))
				if err != nil || len(files) == 0 {
					t.Fatalf("the files are %q, %v", files, err)
				}
				harm(t, files[0])
				if e, err = Open(Options{Dir: dir, Profiles: []*index.Profile{person()}}); err == nil {
					defer e.Close()
					if e.Indexed(1) != 0 { // an empty index is acceptable, since it will be rebuilt
						t.Fatalf("opened with %d entries", e.Indexed(1))
					}
				}
			})
		}
	}
}
