package sealed_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/storage/sealed"
)

// text is a key source that returns fixed text.
type text struct{ lines string }

// Read implements sealed.Source.
func (t *text) Read(context.Context) ([]byte, error) { return []byte(t.lines), nil }

func key(version int, word string) string {
	material := []byte(strings.Repeat(word+"-", 32))[:sealed.KeyBytes]
	return fmt.Sprintf("%d %s\n", version, base64.StdEncoding.EncodeToString(material))
}

func keyring(t testing.TB, lines ...string) *sealed.Keyring {
	t.Helper()
	k, err := sealed.OpenKeyring(t.Context(), &text{strings.Join(lines, "")})
	must(t, err)
	return k
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, fs vfs.FS, name, content string) {
	t.Helper()
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = io.WriteString(f, content)
	must(t, err)
	must(t, errors.Join(f.Sync(), f.Close()))
}

func read(t testing.TB, fs vfs.FS, name string) string {
	t.Helper()
	f, err := fs.Open(name)
	must(t, err)
	b, err := io.ReadAll(f)
	must(t, errors.Join(err, f.Close()))
	return string(b)
}

// The same operations on an encrypted and a plain file system give the same results, and no plaintext reaches the
// encrypted disk.
func TestEncryptedFileBehavesLikePlainFile(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		below, plain := vfs.NewMem(), vfs.FS(vfs.NewMem())
		fs := vfs.FS(sealed.New(below, keyring(t, key(1, "one")), sealed.Options{}))
		var all []byte
		a, err := fs.Create("a", vfs.WriteCategoryUnspecified)
		must(t, err)
		b, err := plain.Create("a", vfs.WriteCategoryUnspecified)
		must(t, err)
		for life := range 2 {
			all = all[:0]
			for range 1 + r.IntN(20) {
				piece := make([]byte, r.IntN(5000))
				for i := range piece {
					piece[i] = byte('a' + (len(all)+i+life)%20)
				}
				all = append(all, piece...)
				for _, f := range []vfs.File{a, b} {
					given := bytes.Clone(piece)
					n, err := f.Write(given)
					if err != nil || n != len(piece) || f == a && !bytes.Equal(given, piece) {
						t.Fatalf("wrote %d of %d, %v, or changed what it was given", n, len(piece), err)
					}
				}
			}
			must(t, errors.Join(a.Sync(), b.Sync(), a.Close(), b.Close()))
			name := fmt.Sprint("a", life)
			compareFiles(t, r, fs, plain, []string{"a", "a0"}[life])
			raw := read(t, below, []string{"a", "a0"}[life])
			if strings.Contains(raw, "abcdefgh") {
				t.Fatal("what was written is on the disk")
			}
			a, err = fs.ReuseForWrite([]string{"a", "a0"}[life], name, vfs.WriteCategoryUnspecified)
			must(t, err)
			b, err = plain.ReuseForWrite([]string{"a", "a0"}[life], name, vfs.WriteCategoryUnspecified)
			must(t, err)
			if life == 0 { // recreate both, so that stale contents do not matter
				must(t, errors.Join(a.Close(), b.Close()))
				a, err = fs.Create("a0", vfs.WriteCategoryUnspecified)
				must(t, err)
				b, err = plain.Create("a0", vfs.WriteCategoryUnspecified)
				must(t, err)
			}
		}
		must(t, errors.Join(a.Close(), b.Close()))
	}
}

func compareFiles(t *testing.T, r *rand.Rand, fs, plain vfs.FS, name string) {
	t.Helper()
	got, want := read(t, fs, name), read(t, plain, name)
	if got != want {
		t.Fatalf("read %d bytes, want %d, or others", len(got), len(want))
	}
	a, err := fs.Open(name)
	must(t, err)
	b, err := plain.Open(name)
	must(t, err)
	for range 20 {
		offset, p, q := r.Int64N(int64(len(want)+10)), make([]byte, r.IntN(300)), make([]byte, 0)
		q = append(q, p...)
		n, err := a.ReadAt(p, offset)
		m, err2 := b.ReadAt(q, offset)
		if n != m || !bytes.Equal(p[:n], q[:m]) || errors.Is(err, io.EOF) != errors.Is(err2, io.EOF) {
			t.Fatalf("at %d: %d bytes, %v, want %d, %v, or others", offset, n, err, m, err2)
		}
	}
	x, err := a.Stat()
	must(t, err)
	y, err := fs.Stat(name)
	must(t, err)
	if x.Size() != int64(len(want)) || y.Size() != int64(len(want)) {
		t.Fatalf("sizes %d and %d, want %d", x.Size(), y.Size(), len(want))
	}
	must(t, errors.Join(a.Close(), b.Close()))
}

// A recycled file's previous contents are unreadable.
func TestReusedFileForgets(t *testing.T) {
	fs := sealed.New(vfs.NewMem(), keyring(t, key(1, "one")), sealed.Options{})
	write(t, fs, "old", strings.Repeat("secret", 100))
	f, err := fs.ReuseForWrite("old", "new", vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = io.WriteString(f, "fresh")
	must(t, errors.Join(err, f.Close()))
	if got := read(t, fs, "new"); !strings.HasPrefix(got, "fresh") || strings.Contains(got, "secret") {
		t.Fatalf("read %q", got)
	}
	if _, err := fs.Stat("old"); err == nil {
		t.Fatal("the old name is there")
	}
}

// Every flipped header bit is detected, and is not mistaken for a missing key while other files are readable.
func TestDamagedHeader(t *testing.T) {
	below, keys := vfs.NewMem(), keyring(t, key(1, "one"), key(2, "two"))
	fs := sealed.New(below, keys, sealed.Options{})
	must(t, below.MkdirAll("d", 0o700))
	write(t, fs, "d/whole", "a")
	write(t, fs, "d/a", "content")
	raw := []byte(read(t, below, "d/a"))
	for bit := range 96 * 8 {
		damaged := bytes.Clone(raw)
		damaged[bit/8] ^= 1 << (bit % 8)
		write(t, below, "d/a", string(damaged))
		if _, err := fs.Open("d/a"); !errors.Is(err, sealed.ErrHeader) || !strings.Contains(err.Error(), "d/a") {
			t.Fatalf("bit %d: %v", bit, err)
		}
		if found, err := sealed.Check(below, keys, false, "d"); err != nil || len(found) != 1 || found[0] != "d/a" {
			t.Fatalf("bit %d: %v, %v", bit, found, err)
		}
	}
}

// A corrupt header is not mistaken for a wrong key even if no other file uses its version. The difference matters
// because a node repairs corruption but does not start with a wrong key.
func TestDamagedHeaderOfAVersion(t *testing.T) {
	below, one, two := vfs.NewMem(), keyring(t, key(1, "one")), keyring(t, key(1, "one"), key(2, "two"), key(3, "three"))
	must(t, below.MkdirAll("d", 0o700))
	write(t, sealed.New(below, one, sealed.Options{}), "d/older", "a")
	write(t, sealed.New(below, keyring(t, key(2, "two")), sealed.Options{}), "d/a", "content")
	raw := []byte(read(t, below, "d/a"))
	for bit := range 96 * 8 {
		if bit/8 >= 12 && bit/8 < 24 {
			continue // the key cannot be recognised without the nonce
		}
		damaged := bytes.Clone(raw)
		damaged[bit/8] ^= 1 << (bit % 8)
		write(t, below, "d/a", string(damaged))
		if found, err := sealed.Check(below, two, false, "d"); err != nil || len(found) != 1 || found[0] != "d/a" {
			t.Fatalf("bit %d: %v, %v", bit, found, err)
		}
	}
}

// A file that a power loss truncated within its header reads as empty.
func TestUnwrittenFile(t *testing.T) {
	below := vfs.NewMem()
	fs := sealed.New(below, keyring(t, key(1, "one")), sealed.Options{})
	for _, left := range []string{"", "VTSEAL01", strings.Repeat("\x00", 96)} {
		write(t, below, "a", left)
		if got := read(t, fs, "a"); got != "" {
			t.Fatalf("%q reads as %q", left, got)
		}
		if info, err := fs.Stat("a"); err != nil || info.Size() != 0 {
			t.Fatalf("%q has %d bytes, %v", left, info.Size(), err)
		}
	}
	write(t, below, "a", strings.Repeat("\x00", 4096))
	if _, err := fs.Open("a"); !errors.Is(err, sealed.ErrHeader) {
		t.Fatalf("a header of zeros: %v", err)
	}
}

// Check distinguishes the kinds of key error and modifies nothing.
func TestCheck(t *testing.T) {
	one, two := keyring(t, key(1, "one")), keyring(t, key(1, "one"), key(2, "two"))
	for _, c := range []struct {
		name  string
		files func(below vfs.FS)
		keys  *sealed.Keyring
		adopt bool
		want  error
	}{
		{"right key", func(fs vfs.FS) { write(t, sealed.New(fs, one, sealed.Options{}), "d/a", "x") }, one, false, nil},
		{"older key among several", func(fs vfs.FS) { write(t, sealed.New(fs, one, sealed.Options{}), "d/a", "x") }, two, false, nil},
		{"no key", func(fs vfs.FS) { write(t, sealed.New(fs, one, sealed.Options{}), "d/a", "x") }, nil, false, sealed.ErrNoKey},
		{"wrong key", func(fs vfs.FS) { write(t, sealed.New(fs, one, sealed.Options{}), "d/a", "x") }, keyring(t, key(1, "other")), false, sealed.ErrWrongKey},
		{"wrong older key", func(fs vfs.FS) {
			write(t, sealed.New(fs, one, sealed.Options{}), "d/a", "x")
			write(t, sealed.New(fs, two, sealed.Options{}), "d/b", "x")
		}, keyring(t, key(1, "other"), key(2, "two")), false, sealed.ErrWrongKey},
		{"missing version", func(fs vfs.FS) { write(t, sealed.New(fs, two, sealed.Options{}), "d/a", "x") }, one, false, sealed.ErrVersionMissing},
		{"plain with a key", func(fs vfs.FS) { write(t, fs, "d/a", "x") }, one, false, sealed.ErrNotEncrypted},
		{"plain to be adopted", func(fs vfs.FS) { write(t, fs, "d/a", "x") }, one, true, nil},
		{"plain without keys", func(fs vfs.FS) { write(t, fs, "d/a", "x") }, nil, false, nil},
		{"empty", func(vfs.FS) {}, one, false, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			below := vfs.NewMem()
			must(t, below.MkdirAll("d/e", 0o700))
			c.files(below)
			before := ""
			if _, err := below.Stat("d/a"); err == nil {
				before = read(t, below, "d/a")
			}
			damaged, err := sealed.Check(below, c.keys, c.adopt, "d", "not there")
			if !errors.Is(err, c.want) || len(damaged) > 0 {
				t.Fatalf("%v, %v, want %v", damaged, err, c.want)
			}
			if before != "" && read(t, below, "d/a") != before {
				t.Fatal("a file was changed")
			}
		})
	}
}
