package audit

import (
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// diskFS is the machine's file system.
type diskFS struct{}

func (diskFS) MakeDir(path string) error { return os.MkdirAll(path, 0o700) }

func (diskFS) List(path string) (names []string, err error) {
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (diskFS) Create(path string) (File, error) { return os.Create(path) }

func (diskFS) Open(path string) (FileReader, error) {
	f, err := os.Open(path)
	return diskReading{f}, err
}

func (diskFS) Remove(path string) error       { return os.Remove(path) }
func (diskFS) SyncDir(string) error           { return nil }
func (diskFS) Join(elements ...string) string { return filepath.Join(elements...) }

type diskReading struct{ *os.File }

func (r diskReading) Size() (int64, error) { return r.Seek(0, io.SeekEnd) }

// BenchmarkAppend appends to a real file sequentially, concurrently, and in batches of 100.
func BenchmarkAppend(b *testing.B) {
	open := func(b *testing.B) *Log {
		return openLog(b, Options{FS: diskFS{}, Dir: filepath.Join(b.TempDir(), "audit"), Name: "n1@ab", Secret: testSecret(), Random: rand.Reader, Now: time.Now})
	}
	e := anAccess(1)
	b.Run("alone", func(b *testing.B) {
		l := open(b)
		b.ReportAllocs()
		for b.Loop() {
			if err := l.Append(e); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("64 at once", func(b *testing.B) {
		l := open(b)
		b.ReportAllocs()
		b.SetParallelism(32)
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				if err := l.Append(e); err != nil {
					b.Error(err)
				}
			}
		})
		c := l.Counts()
		b.ReportMetric(float64(c.Accesses)/float64(c.Writes), "accesses/write")
	})
	b.Run("batch of 100", func(b *testing.B) {
		l := open(b)
		batch := make([]Entry, 100)
		for i := range batch {
			batch[i] = e
		}
		b.ReportAllocs()
		for b.Loop() {
			if err := l.Append(batch...); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100, "ns/access")
	})
}
