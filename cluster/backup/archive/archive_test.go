package archive

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// keyText is a source of one key, which consists of a repeated letter.
type keyText struct {
	version int
	letter  string
}

// Read implements sealed.Source.
func (k keyText) Read(context.Context) ([]byte, error) {
	return fmt.Appendf(nil, "%d %s", k.version, base64.StdEncoding.EncodeToString([]byte(strings.Repeat(k.letter, sealed.KeyBytes)))), nil
}

func keys(version int, letter string) *sealed.Keyring {
	return must(sealed.OpenKeyring(context.Background(), keyText{version, letter}))
}

func TestNormalize(t *testing.T) {
	for location, want := range map[string]string{
		" /a/b/../c/ ":   "/a/c",
		"S3://bucket":    "s3://bucket",
		"s3://bucket/a/": "s3://bucket/a",
		"s3://bucket//a//b?region=eu-west-2&endpoint=http%3A%2F%2F127.0.0.1:9/": "s3://bucket/a/b?endpoint=http://127.0.0.1:9&region=eu-west-2",
		"":                                     "!no folder",
		"gs://bucket":                          "!gs:// is not known",
		"s3://":                                "!Bucket name",
		"s3://id:hush@bucket/a":                "!credentials do not belong",
		"s3://bucket?secret=hush":              "!credentials do not belong",
		"s3://bucket?endpoint=127.0.0.1:9":     "!https://HOST:PORT",
		"s3://bucket?endpoint=http://a:hush@b": "!https://HOST:PORT",
	} {
		got, err := objstore.Normalize(location)
		if text, refused := strings.CutPrefix(want, "!"); refused {
			if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "hush") {
				t.Errorf("%q: %v, want %q", location, err, text)
			}
		} else if again, _ := objstore.Normalize(got); err != nil || got != want || again != want {
			t.Errorf("%q: %q, %v, want %q", location, got, err, want)
		}
	}
}

func TestAnObjectIsWhatWasWritten(t *testing.T) {
	for name, ring := range map[string]*sealed.Keyring{"clear": nil, "sealed": keys(1, "a")} {
		a := must(Open(t.TempDir(), ring))
		must(a.put(t.Context(), "a/b", []byte("content")))
		object := must(a.store.get(t.Context(), "a/b"))
		if got, err := decodeObject("a/b", object, ring); err != nil || string(got) != "content" || bytes.Contains(object, got) != (ring == nil) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		if _, err := decodeObject("a/c", object, ring); !errors.Is(err, objstore.ErrDamaged) {
			t.Errorf("%s, under another name: %v", name, err)
		}
		for i := range object {
			changed := bytes.Clone(object)
			changed[i] ^= 1
			for _, wrong := range [][]byte{changed, object[:i]} {
				if _, err := decodeObject("a/b", wrong, ring); !errors.Is(err, objstore.ErrDamaged) {
					t.Fatalf("%s, byte %d: %v", name, i, err)
				}
			}
		}
		for _, other := range []*sealed.Keyring{nil, keys(1, "b"), keys(2, "a")} {
			if _, err := decodeObject("a/b", object, other); other != ring && !errors.Is(err, objstore.ErrKey) {
				t.Errorf("%s, with %v: %v", name, other, err)
			}
		}
	}
}

func FuzzDecodeSegment(f *testing.F) {
	c := must(Open(f.TempDir(), nil)).Cluster("c1").Chain("a")
	must(c.PutSegment(f.Context(), consensus.EntryID{Index: 1, Term: 1}, entries(2, 4, "x")))
	f.Add(must(c.archive.get(f.Context(), c.segmentName(span{2, 4}))))
	f.Add(must(c.archive.store.get(f.Context(), c.segmentName(span{2, 4}))))
	f.Add([]byte("\x00\x04[{}]\x01a\x01b"))
	f.Add(fmt.Appendf(nil, segmentPattern, 2, 4))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = decodeObject("a", data, nil)
		_, _ = decodeCuts("a", data)
		parseSegmentName(string(data))
		if after, found, err := DecodeSegment(data); err == nil && found[0].Index != after.Index+1 {
			t.Errorf("%v follows %v", found[0], after)
		}
	})
}

// entries returns part of a log. Different values of history give different entries.
func entries(first, last uint64, history string) (all []consensus.RawEntry) {
	for index := first; index <= last; index++ {
		all = append(all, consensus.RawEntry{Index: index, Term: 1, Data: fmt.Append(nil, history, index)})
	}
	return all
}

// newChain writes a base at the log index 10, and segments of a history.
func newChain(t testing.TB, c Cluster, job string, spans ...span) Chain {
	store := must(storage.Open("", storage.Options{FS: storage.NewMemFS(), CacheBytes: 1 << 20}))
	defer store.Close()
	state := must(store.Shard(1, 0, 9))
	must(state.Apply(10, 1, []record.Command{{Kind: record.KindMarker}}))
	snapshot := must(state.Snapshot())
	defer snapshot.Close()
	chain, manifest := c.NewChain(1, job), must(snapshot.Manifest())
	for n := range manifest.Parts {
		must(chain.PutPart(t.Context(), n, must(snapshot.Part(n))))
	}
	check(t, chain.PutBase(t.Context(), manifest, 0))
	for _, s := range spans {
		putSegment(t, chain, s, "a")
	}
	return chain
}

func putSegment(t testing.TB, to Chain, s span, history string) {
	must(to.PutSegment(t.Context(), entries(s.first-1, s.first-1, history)[0].ID(), entries(s.first, s.last, history)))
}

func cutAt(chain Chain, index uint64) ShardCut {
	return ShardCut{Shard: 1, High: 9, EntryID: entries(index, index, "a")[0].ID(), Chain: chain.Name}
}

func TestReplay(t *testing.T) {
	for name, c := range map[string]struct {
		own, foreign []span
		to           uint64
		want         error
	}{
		"the base alone":              {own: []span{{11, 12}}, to: 10},
		"to the middle of a segment":  {own: []span{{11, 12}, {13, 20}, {21, 30}}, to: 15},
		"two leaders shipped":         {own: []span{{11, 14}, {11, 12}, {13, 18}, {15, 16}, {17, 20}}, to: 20},
		"a gap":                       {own: []span{{11, 12}, {14, 20}}, to: 20, want: objstore.ErrMissing},
		"a gap behind the cut":        {own: []span{{11, 12}, {14, 20}}, to: 12},
		"the end is missing":          {own: []span{{11, 19}}, to: 20, want: objstore.ErrMissing},
		"another history in between":  {own: []span{{11, 12}, {16, 20}}, foreign: []span{{13, 15}}, to: 20, want: objstore.ErrDamaged},
		"another history overlaps":    {own: []span{{11, 14}, {17, 20}}, foreign: []span{{13, 16}}, to: 20, want: objstore.ErrDamaged},
		"all of another history":      {foreign: []span{{11, 20}}, to: 20, want: objstore.ErrDamaged},
		"the cut is before the state": {to: 9, want: objstore.ErrDamaged},
	} {
		chain := newChain(t, must(Open(t.TempDir(), nil)).Cluster("c1"), "job", c.own...)
		for _, s := range c.foreign {
			putSegment(t, chain, s, "b")
		}
		var got []consensus.RawEntry
		err := must(chain.Contents(t.Context())).Replay(t.Context(), cutAt(chain, c.to), func(some []consensus.RawEntry) error {
			got = append(got, some...)
			return nil
		})
		if !errors.Is(err, c.want) || err == nil && fmt.Sprint(got) != fmt.Sprint(entries(11, c.to, "a")) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

var noon = time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)

func minute(n float64) time.Time { return noon.Add(time.Duration(n * float64(time.Minute))) }

// putBackup writes a backup at a minute, and cuts that follow it, two in an object.
func putBackup(t testing.TB, c Cluster, of ShardCut, at float64, cuts ...float64) Backup {
	b := Backup{ID: NewID(minute(at)), Cluster: c.ID, Cut: Cut{Time: minute(at), Shards: []ShardCut{of}}}
	check(t, c.PutBackup(t.Context(), b))
	for some := range slices.Chunk(cuts, 2) {
		var all []Cut
		for _, cut := range some {
			all = append(all, Cut{Time: minute(cut), Shards: b.Shards})
		}
		check(t, c.PutCuts(t.Context(), b.ID, all))
	}
	return b
}

func TestFind(t *testing.T) {
	dir := t.TempDir()
	a := must(Open(dir, nil))
	first := putBackup(t, a.Cluster("c1"), ShardCut{}, 0, 0.5, 1, 1.5, 30)
	second := putBackup(t, a.Cluster("c1"), ShardCut{}, 60, 61)
	putBackup(t, a.Cluster("c2"), ShardCut{}, 62, 63, 90)
	for _, c := range []struct {
		want    Choice
		moment  float64
		refusal string
	}{
		{want: Choice{Backup: first.ID}, moment: 0},
		{want: Choice{At: minute(0.4)}, moment: 0},
		{want: Choice{At: minute(0.5)}, moment: 0.5},
		{want: Choice{At: minute(1.4)}, moment: 1},
		{want: Choice{At: minute(3)}, moment: 1.5},
		{want: Choice{At: minute(90)}, moment: 90},
		{want: Choice{Cluster: "c1"}, moment: 61},
		{want: Choice{At: minute(62.5), Cluster: "c2"}, moment: 62},
		{want: Choice{At: minute(62.5)}, refusal: "several clusters, c1 and c2"},
		{want: Choice{}, refusal: "several clusters"},
		{want: Choice{At: minute(-1)}, refusal: "oldest moment is 2026-12-24T12:00:00.000Z"},
		{want: Choice{At: minute(10)}, refusal: "are 2026-12-24T12:01:30.000Z and 2026-12-24T12:30:00.000Z"},
		{want: Choice{At: minute(45)}, refusal: "are 2026-12-24T12:30:00.000Z and 2026-12-24T13:00:00.000Z"},
		{want: Choice{At: minute(200)}, refusal: "newest moment is 2026-12-24T13:30:00.000Z"},
		{want: Choice{Backup: "none"}, refusal: "no such backup"},
	} {
		m, err := a.Find(t.Context(), c.want)
		if c.refusal == "" && (err != nil || !m.Cut.Time.Equal(minute(c.moment))) || c.refusal != "" && (err == nil || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%+v: %v, %v", c, m.Cut.Time, err)
		}
	}
	check(t, os.Truncate(filepath.Join(dir, a.Cluster("c1").BackupName(second.ID)), 40))
	if m, err := a.Find(t.Context(), Choice{Cluster: "c1"}); !errors.Is(err, objstore.ErrDamaged) {
		t.Errorf("the newest backup is damaged, and %v is taken: %v", m.Cut.Time, err)
	}
	if _, err := a.Find(t.Context(), Choice{At: minute(1)}); err != nil {
		t.Errorf("before the damaged backup: %v", err)
	}
}

// A deposed leader has finished a backup late, and the next leader has shipped the log behind the one before it.
func TestFindWhatWasShippedPastABackup(t *testing.T) {
	a := must(Open(t.TempDir(), nil))
	first := putBackup(t, a.Cluster("c1"), ShardCut{}, 0, 10, 12, 30)
	late := putBackup(t, a.Cluster("c1"), ShardCut{}, 10.5, 11, 20)
	for at, want := range map[time.Time]Moment{
		minute(10.7): {late, Cut{Time: minute(10.5)}},
		minute(11.5): {late, Cut{Time: minute(11)}},
		minute(12.5): {first, Cut{Time: minute(12)}},
		minute(21):   {late, Cut{Time: minute(20)}},
		minute(31):   {first, Cut{Time: minute(30)}},
		{}:           {first, Cut{Time: minute(30)}},
	} {
		if m, err := a.Find(t.Context(), Choice{At: at}); err != nil || m.Backup.ID != want.Backup.ID || !m.Cut.Time.Equal(want.Cut.Time) {
			t.Errorf("at %v: %v of %s, %v", at, m.Cut.Time, m.Backup.ID, err)
		}
	}
	for at, want := range map[float64]string{16: "12:12:00.000Z and 2026-12-24T12:20:00.000Z", 25: "12:20:00.000Z and 2026-12-24T12:30:00.000Z"} {
		if _, err := a.Find(t.Context(), Choice{At: minute(at)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("at minute %v: %v", at, err)
		}
	}
}

func overwrite(ctx context.Context, a *Archive, name string, content []byte) error {
	return errors.Join(a.store.remove(ctx, name), a.store.create(ctx, name, content))
}

// lifeOfAnArchive writes, verifies, corrupts and prunes an archive in a directory or a bucket.
func lifeOfAnArchive(t *testing.T, a *Archive) {
	ctx, c := t.Context(), a.Cluster("c1")
	if found, _, err := a.Backups(ctx); err != nil || len(found) > 0 {
		t.Fatalf("an empty archive has %v: %v", found, err)
	}
	old, shared := newChain(t, c, NewID(noon), span{11, 12}), newChain(t, c, NewID(noon), span{11, 12}, span{13, 20})
	first, second := putBackup(t, c, cutAt(old, 12), 0, 1), putBackup(t, c, cutAt(shared, 12), 10)
	third := putBackup(t, c, cutAt(shared, 20), 20, 21, 22, 23)
	findings := func(b Backup) []error {
		_, found, err := (&Verifier{Archive: a}).Verify(ctx, b)
		check(t, err)
		return found
	}
	if found := slices.Concat(findings(first), findings(second), findings(third)); len(found) > 0 {
		t.Fatal(found)
	}
	cuts, _, err := c.cutNames(ctx, third.ID)
	check(t, err)
	for _, name := range []string{shared.partName(1), shared.folder + "/base", shared.segmentName(span{13, 20}), cuts[0]} {
		sound := must(a.store.get(ctx, name))
		for how, harm := range map[string]func() error{
			"cut short": func() error { return overwrite(ctx, a, name, sound[:len(sound)-1]) },
			"swapped":   func() error { return overwrite(ctx, a, name, must(a.store.get(ctx, old.partName(1)))) },
			"missing":   func() error { return a.store.remove(ctx, name) },
		} {
			check(t, harm())
			if found := findings(third); len(found) != 1 && (how != "missing" || name != cuts[0]) { // only its own cuts are lost
				t.Errorf("%s is %s: %v", name, how, found)
			}
			check(t, overwrite(ctx, a, name, sound))
		}
	}

	if err := c.PutBackup(ctx, Backup{ID: third.ID}); !errors.Is(err, objstore.ErrExists) {
		t.Errorf("overwriting a backup: %v", err)
	}
	check(t, c.PutBackup(ctx, third)) // as after a lost response
	if later := must(a.store.listAfter(ctx, c.ID+"/backups", second.ID)); len(later) != 1 || later[0].Name != third.ID {
		t.Errorf("listed after the second backup: %v", later)
	}
	checkClaims(t, c)

	wrongKeys, retention := &Archive{store: a.store, keys: keys(9, "z")}, Retention{Since: minute(20)}
	if _, err := wrongKeys.Cluster("c1").Prune(ctx, retention); !errors.Is(err, ErrNotPruned) {
		t.Errorf("with other keys: %v", err)
	}
	must(old.Contents(ctx))
	if pruned, err := c.Prune(ctx, retention); err != nil || pruned.Bytes == 0 || len(pruned.Backups) != 2 {
		t.Errorf("%+v: %v", pruned, err)
	}
	if _, err := old.Contents(ctx); !errors.Is(err, objstore.ErrMissing) {
		t.Errorf("a chain that no backup names: %v", err)
	}
	if left, _, _ := c.cutNames(ctx, first.ID); len(left) > 0 || len(findings(third)) > 0 {
		t.Errorf("after the sweep: %v, %v", left, findings(third))
	}
}

func TestAFolder(t *testing.T) {
	lifeOfAnArchive(t, must(Open(filepath.Join(t.TempDir(), "new", "folder"), nil)))
}

// checkClaims lets several writers race for one epoch, and then supersedes the winner.
func checkClaims(t *testing.T, c Cluster) {
	ctx, errs := t.Context(), make([]error, 8)
	check(t, forEach(ctx, len(errs), len(errs), func(ctx context.Context, i int) error {
		errs[i] = c.Claim(ctx, WriteClaim{Epoch: 1, Token: fmt.Sprint(i)})
		return nil
	}))
	winner := must(c.Writer(ctx))
	for i, err := range errs {
		if won := winner.Token == fmt.Sprint(i); won && err != nil || !won && !errors.Is(err, ErrSuperseded) {
			t.Errorf("writer %d got %v, and %+v won", i, err, winner)
		}
	}
	check(t, c.Claim(ctx, WriteClaim{Epoch: 2, Token: "next"}))
	if err := c.CheckClaim(ctx, winner); !errors.Is(err, ErrSuperseded) {
		t.Errorf("the previous writer got %v", err)
	}
}
