package faults

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A stalled pipe is full and a closed pipe fails writes. Afterwards the log holds all successful writes.
func TestLogPipeStallsAndCloses(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	w, err := newLogPipe(filepath.Join(dir, "pipe"), log)
	if err != nil {
		t.Fatal(err)
	}
	end, err := w.open()
	if err != nil {
		t.Fatal(err)
	}
	defer end.Close()
	report := func(line string) {
		t.Helper()
		if _, err := end.WriteString(line); err != nil {
			t.Fatal(err)
		}
	}
	report("one\n")
	if err := w.stall(); err != nil {
		t.Fatal(err)
	}
	probe, err := syscall.Open(w.pipe, syscall.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(probe)
	if _, err := syscall.Write(probe, []byte("x")); !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("a stalled pipe: %v", err)
	}
	w.resume()
	report("two\n")
	if err := errors.Join(w.flush(), w.closeReader()); err != nil {
		t.Fatal(err)
	}
	if _, err := end.WriteString("lost\n"); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("a pipe without a reader: %v", err)
	}
	if err := w.startReader(); err != nil {
		t.Fatal(err)
	}
	report("three\n")
	if err := errors.Join(w.flush(), w.closeReader()); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(log); err != nil || string(text) != "one\ntwo\nthree\n" {
		t.Errorf("%q, %v", text, err)
	}
}
