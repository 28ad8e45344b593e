package machine

import (
	"bytes"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A low resource causes a warning with the recommended value, one below the minimum is an error, and an unknown one is
// ignored.
func TestCheckMachine(t *testing.T) {
	now := time.Date(2026, 11, 20, 0, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		machine    machine
		warns, err string
	}{
		"plenty":           {machine{1 << 20, 1 << 40, "tsc", now}, "", ""},
		"does not tell":    {machine{Now: now}, "", ""},
		"few files":        {machine{4096, 1 << 40, "tsc", now}, "wanted=65536", ""},
		"too few files":    {machine{256, 1 << 40, "tsc", now}, "", "open files"},
		"little room":      {machine{1 << 20, 1 << 30, "tsc", now}, "wanted=10737418240", ""},
		"too little room":  {machine{1 << 20, 1, "tsc", now}, "", "free bytes"},
		"a slow clock":     {machine{1 << 20, 1 << 40, "acpi_pm", now}, "clock_source=acpi_pm", ""},
		"a clock not set":  {machine{1 << 20, 1 << 40, "tsc", time.Unix(0, 0)}, "", "1970-01-01"},
		"several at once":  {machine{256, 1, "tsc", now}, "", "free bytes"},
		"several, in turn": {machine{256, 1, "tsc", now}, "", "open files"},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			err := check(test.machine, slog.New(slog.NewTextHandler(&log, nil)))
			if (err == nil) != (test.err == "") || err != nil && (!errors.Is(err, errMachine) || !strings.Contains(err.Error(), test.err)) {
				t.Errorf("got %v", err)
			}
			if (log.Len() == 0) != (test.warns == "") || !strings.Contains(log.String(), test.warns) {
				t.Errorf("logged %q", log.String())
			}
		})
	}
}

// The host's resources can be read before the data directory exists.
func TestReadMachine(t *testing.T) {
	m := read(filepath.Join(t.TempDir(), "not", "there"), time.Now())
	if m.OpenFiles == 0 || m.FreeBytes < 1<<10 {
		t.Errorf("%+v", m)
	}
}
