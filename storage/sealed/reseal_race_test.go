package sealed_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/storage/sealed"
)

// interrupted is a file system that calls a function before one of its lookups of a name.
type interrupted struct {
	vfs.FS
	lookups int // until the call
	call    func()
}

func (i *interrupted) lookUp() {
	i.lookups--
	if i.lookups == 0 {
		i.call()
	}
}

func (i *interrupted) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	i.lookUp()
	return i.FS.Open(name, options...)
}

func (i *interrupted) Stat(name string) (vfs.FileInfo, error) {
	i.lookUp()
	return i.FS.Stat(name)
}

// Ciphertext that is taken for the contents of an unencrypted file would make a node declare its data damaged.
func TestAFileIsEncryptedWhileItIsOpened(t *testing.T) {
	content := strings.Repeat("plain", 100)
	for lookups := 1; lookups <= 4; lookups++ {
		below := &interrupted{FS: vfs.NewMem()}
		must(t, below.MkdirAll("d", 0o700))
		write(t, below, "d/a", content)
		write(t, below, "d/b", content)
		fs := sealed.New(below, keyring(t, key(1, "one")), sealed.Options{AllowUnencrypted: true})
		below.call = func() {
			_, err := fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"})
			must(t, err)
		}
		below.lookups = lookups
		if read(t, fs, "d/a") != content {
			t.Errorf("encrypted before lookup %d, the file reads differently", lookups)
		}
		write(t, below.FS, "d/b", content)
		below.lookups = lookups
		info, err := fs.Stat("d/b")
		must(t, err)
		if info.Size() != int64(len(content)) {
			t.Errorf("encrypted before lookup %d, the file has %d bytes", lookups, info.Size())
		}
	}
}

func TestAFileGrowsWhileItIsResealed(t *testing.T) {
	below, source := &afterDraft{FS: vfs.NewMem()}, &text{key(1, "one")}
	must(t, below.MkdirAll("d", 0o700))
	keys, err := sealed.OpenKeyring(t.Context(), source)
	must(t, err)
	fs := sealed.New(below, keys, sealed.Options{})
	write(t, fs, "d/a", "first")
	source.lines += key(2, "two")
	must(t, keys.Reload(t.Context(), nil))
	below.closed = func() {
		f, err := fs.OpenReadWrite("d/a", vfs.WriteCategoryUnspecified)
		must(t, err)
		_, err = f.WriteAt([]byte(", second"), int64(len("first")))
		must(t, errors.Join(err, f.Close()))
	}
	_, err = fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"})
	must(t, err)
	if got := read(t, fs, "d/a"); got != "first, second" {
		t.Errorf("the file reads %q", got)
	}
}

// afterDraft is a file system that calls a function when the file "draft" is closed.
type afterDraft struct {
	vfs.FS
	closed func()
}

func (a *afterDraft) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := a.FS.Create(name, category)
	if name == "draft" {
		f = watchedFile{f, a.closed}
	}
	return f, err
}

type watchedFile struct {
	vfs.File
	closed func()
}

func (w watchedFile) Close() error {
	w.closed()
	return w.File.Close()
}
