package storage

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// A rewrite removes deleted values, the keys of tombstones, and the entries in recycled write-ahead logs.
func TestRewriteLeavesNoDeletedBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const secret = "Zq8vXk2mWj" // too irregular for compression to hide
		disk := NewMemFS()
		s := openLog(t, disk, false)
		defer s.Close()
		holders := func() (files []string) {
			for _, folder := range []string{StateDir, LogDir} {
				names, err := s.filesOf(folder, "")
				must(t, err)
				for _, name := range names {
					file, err := disk.Open(disk.PathJoin("data", folder, name))
					must(t, err)
					content, err := io.ReadAll(file)
					must(t, errors.Join(err, file.Close()))
					if bytes.Contains(content, []byte(secret)) && !strings.HasPrefix(name, "MANIFEST") {
						files = append(files, folder+filepath.Ext(name))
					}
				}
			}
			return slices.Compact(slices.Sorted(slices.Values(files)))
		}
		must(t, s.state.Set([]byte("la"), []byte(secret), pebble.NoSync))
		must(t, s.state.Set([]byte("lb"), []byte("kept"), pebble.NoSync))
		_, err := s.MeasureState(t.Context())
		must(t, err)
		must(t, s.state.Delete([]byte("p"+secret), pebble.NoSync)) // its table overlaps no other, and is only moved
		_, err = s.MeasureState(t.Context())
		must(t, err)
		for index := range uint64(3) {
			must(t, s.Log(1).Append(index+1, [][]byte{append(make([]byte, 5000), secret...)}))
			must(t, s.RollLogs())
		}
		must(t, s.Log(1).Append(4, entriesFor(1, 4, 1)))
		must(t, s.Log(1).DeleteRange(1, 3))
		must(t, s.state.Delete([]byte("la"), pebble.NoSync))
		synctest.Wait()
		if got := holders(); len(got) != 3 {
			t.Fatalf("before the rewrite, the secret is in %q", got)
		}

		must(t, s.Rewrite(t.Context()))
		synctest.Wait()
		if got := holders(); len(got) > 0 {
			t.Errorf("the secret is still in %q", got)
		}
		expectBounds(t, s.Log(1), 4, 4)
		_, closer, err := s.state.Get([]byte("lb"))
		must(t, err)
		must(t, closer.Close())
	})
}

func TestDivideKeysSplitsNoRecord(t *testing.T) {
	key := appendRecord(nil, record.Key{Subject: "a", Table: 1})
	level := make([]pebble.SSTableInfo, 4)
	newer, older := appendVersion(bytes.Clone(key), 2), appendVersion(bytes.Clone(key), 1)
	for i, smallest := range [][]byte{{'a'}, newer, older, {'p'}} {
		level[i].Smallest.UserKey, level[i].Size = smallest, 10
	}
	want := []span{{[]byte{0}, key}, {key, []byte{'p'}}, {[]byte{'p'}, []byte{0xff}}}
	if got := divideKeys(level, recordSplit, 10); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
