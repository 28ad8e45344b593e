package loadcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/dustin/go-humanize"

	"vertebra/api/load"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/peoplefile"
	"vertebra/storage"
)

// sampleBytes is how much of each file is read to estimate its content. It is large against the readers' buffers.
const sampleBytes = 2 << 20

// survey describes the files of an import.
type survey struct {
	// isFile holds the paths of the regular files.
	isFile map[string]bool
	// hasStream is set if an input can be read only once. The other fields then leave it out.
	hasStream bool
	// lines and bytes are estimates for the files' records, as JSON.
	lines, bytes int64
}

// surveyFiles reads the start of each file, so that an unsuitable one is rejected before any work is done.
func surveyFiles(ctx context.Context, paths []string, format peoplefile.Options) (s survey, _ error) {
	s.isFile = map[string]bool{}
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case path == "-":
			s.hasStream = true
		case err != nil:
			return s, err
		case info.IsDir():
			return s, cli.UsageError(fmt.Errorf("%s: is a directory: name the files in it", path))
		case !info.Mode().IsRegular():
			s.hasStream = true
		default:
			if err := cmp.Or(s.sample(path, info.Size(), format), ctx.Err()); err != nil {
				return s, err
			}
			s.isFile[path] = true
		}
	}
	return s, nil
}

// sample adds the estimates for one file.
func (s *survey) sample(path string, size int64, format peoplefile.Options) error {
	raw, err := os.Open(path)
	if err != nil {
		return err
	}
	defer raw.Close()
	counted := &countingReader{from: raw}
	format.Rereadable = true
	file, err := peoplefile.Open(counted, format)
	if err != nil {
		return cli.UsageError(fmt.Errorf("%s: %w", path, err))
	}
	var lines, bytes, read int64
	scale := 1.0
	for rec, err := range load.Scan(file.Text, load.Options{Split: file.Split}, 0) {
		if err != nil {
			return readError(path, err)
		}
		// When a buffer has just been refilled, the records so far come from the bytes that were read before.
		now := counted.count.Load()
		if now > read && read >= sampleBytes {
			scale = float64(size) / float64(read)
			break
		}
		lines, bytes, read = lines+1, bytes+int64(len(rec.Text)), now
	}
	s.lines += int64(float64(lines) * scale)
	s.bytes += int64(float64(bytes) * scale)
	return nil
}

// space estimates the peak size of the work files and the size of the backup. Each patient has keys and postings
// however short the line is.
func (s survey) space() (work, backup int64) {
	work = s.lines*750 + s.bytes/3
	overlap := min(work, 4<<30) // a step's input stays until the next checkpoint
	return work + overlap, s.lines*600 + s.bytes/4
}

// checkSpace returns an error if a disk lacks the space that the import is expected to need.
func (s *importSettings) checkSpace(files survey) error {
	work, backup := files.space()
	if !s.toBucket() {
		if err := cmp.Or(storage.MakeDir(storage.OSFS(), s.To), requireSpace(s.To, backup)); err != nil {
			return err
		}
	}
	// On one disk the two do not add up, because the work files are removed as the smaller backup grows.
	return requireSpace(s.Work, work)
}

func requireSpace(dir string, bytes int64) error {
	usage, err := storage.DiskUsageOf(nil, dir)
	if err == nil && usage.Available < uint64(bytes) {
		err = fmt.Errorf("%s has %s free, and the import needs about %s there: free some space, choose another --to or "+
			"--work, or pass --skip-space-check", dir, humanize.IBytes(usage.Available), humanize.IBytes(uint64(bytes)))
	}
	return err
}
