package loadcmd

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
	"google.golang.org/grpc/status"

	"vertebra/api/load"
	"vertebra/cmd/vertebra/cli"
)

// maxBadShown bounds how many bad lines, and how many warnings, are listed. All bad lines are counted.
const maxBadShown = 1000

// progress displays the progress of a load, as a bar on a terminal and as periodic lines otherwise. It is not safe for
// concurrent use.
type progress struct {
	out  io.Writer
	name string
	// bar is nil if out is not a terminal. It counts from the resume offset, so that earlier runs do not inflate the
	// rate.
	bar                     *progressbar.ProgressBar
	size                    int64
	read                    func() int64
	start                   int64
	begun                   bool
	badShown, warningsShown int
	printed                 time.Time
	// lastError is the connection error that was printed last.
	lastError string
}

// newProgress returns a progress display for a source.
func newProgress(out io.Writer, from Source) *progress {
	s := &progress{out: out, name: from.Name, size: from.Size, read: from.read, printed: time.Now()}
	if file, ok := out.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		s.bar = progressbar.NewOptions64(s.size,
			progressbar.OptionSetWriter(out),
			progressbar.OptionSetPredictTime(s.size > 0),
			progressbar.OptionShowBytes(true),
			progressbar.OptionThrottle(200*time.Millisecond),
			progressbar.OptionSetWidth(24),
			progressbar.OptionClearOnFinish(),
		)
	}
	return s
}

// bad reports a skipped line.
func (s *progress) bad(b load.BadLine) {
	s.list(&s.badShown, b, "left out", "lines left out are counted, not listed")
}

// warn reports a line that was loaded, but may need a correction.
func (s *progress) warn(b load.BadLine) {
	s.list(&s.warningsShown, b, "warning", "warnings are not listed")
}

// list prints a message about a line, unless count has reached maxBadShown.
func (s *progress) list(count *int, b load.BadLine, label, further string) {
	if *count++; *count > maxBadShown {
		return
	}
	if s.bar != nil {
		_ = s.bar.Clear() // keep the message off the bar's row
	}
	place := s.name + ":"
	if b.Line > 0 {
		place += fmt.Sprintf("%d:", b.Line)
	}
	if b.Entry > 0 {
		place += fmt.Sprintf(" entry %d:", b.Entry)
	}
	fmt.Fprintf(s.out, "%s %s: %s\n", place, label, b.Reason)
	if *count == maxBadShown {
		fmt.Fprintf(s.out, "%s: further %s\n", s.name, further)
	}
}

// connectionError prints a connection error unless it repeats the previous one. The load retries for minutes, so the user must
// see early if the address is wrong.
func (s *progress) connectionError(err error) {
	why := status.Convert(err).Message()
	if why == s.lastError {
		return
	}
	s.lastError = why
	if s.bar != nil {
		_ = s.bar.Clear()
	}
	fmt.Fprintf(s.out, "%s: no connection, trying again: %s\n", s.name, why)
}

// advance updates the display.
func (s *progress) advance(now load.Summary) {
	s.lastError = ""
	if s.read != nil { // use the offset in the file, not in the decoded text
		now.Offset, now.ResumedOffset = s.read(), 0
	}
	if !s.begun { // start from the checkpoint, if the load was resumed
		s.begun = true
		s.start = now.ResumedOffset
		if s.bar != nil && s.size > 0 && s.start > 0 {
			s.bar.ChangeMax64(max(s.size-s.start, 1))
		}
	}
	if s.bar != nil {
		s.bar.Describe(fmt.Sprintf("%s, %.0f/s", countText(now.Loaded, now.Vaccinations, now.Others), now.PerSecond()))
		_ = s.bar.Set64(now.Offset - s.start) // fails when the file has grown: the bar stays full
		return
	}
	if time.Since(s.printed) < cli.ProgressEvery {
		return
	}
	s.printed = time.Now()
	fmt.Fprintln(s.out, progressLine(s.name, s.start, s.size, now))
}

func (s *progress) end() {
	if s.bar != nil {
		_ = s.bar.Finish()
	}
}

// progressLine formats the progress of a load, with the estimated remaining time if the size is known.
func progressLine(name string, start, size int64, now load.Summary) string {
	text := fmt.Sprintf("%s: %s, %.0f/s", name, countText(now.Loaded, now.Vaccinations, now.Others), now.PerSecond())
	if done := now.Offset - start; size > 0 && done > 0 {
		left := time.Duration(float64(now.Elapsed) * float64(size-now.Offset) / float64(done))
		text += fmt.Sprintf(", %d %%, %v left", 100*now.Offset/size, left.Round(time.Second))
	}
	return text
}

// countText describes a number of loaded lines, of which some are vaccinations and some other records.
func countText(lines, vaccinations, others int64) string {
	switch {
	case others == lines && lines > 0:
		return fmt.Sprintf("%d other records", lines)
	case others > 0:
		return fmt.Sprintf("%s and %d other records", countText(lines-others, vaccinations, 0), others)
	}
	switch vaccinations {
	case 0:
		return fmt.Sprintf("%d people", lines)
	case lines:
		return fmt.Sprintf("%d vaccinations", lines)
	}
	return fmt.Sprintf("%d people and %d vaccinations", lines-vaccinations, vaccinations)
}

// SummaryLine formats the final totals of a load.
func SummaryLine(s load.Summary) string {
	text := fmt.Sprintf("loaded %s in %v (%.0f records/s), %d lines left out",
		countText(s.LoadedNow, s.VaccinationsNow, s.OthersNow), s.Elapsed.Round(time.Millisecond), s.PerSecond(), s.Bad)
	if s.ResumedAt > 0 {
		text += fmt.Sprintf("; %d in all, resumed after line %d", s.Loaded, s.ResumedAt)
	}
	if s.Retries > 0 || s.Reconnects > 0 {
		text += fmt.Sprintf("; %d retries, %d reconnects", s.Retries, s.Reconnects)
	}
	if s.AccessesLeftOut > 0 {
		text += "; " + accessesNote(s.AccessesLeftOut)
	}
	return text
}

func accessesNote(accesses int64) string {
	return fmt.Sprintf("%d invented accesses left out, because they are only for a sandbox or a benchmark", accesses)
}
