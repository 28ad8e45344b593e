package simulation

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// What is sent over a link that is cut arrives when it is whole, in order; and a machine that was switched off knows of
// no earlier connection.
func TestStreamsAreThoseOfTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBus(nil)
		go b.run()
		defer b.close()
		n := newNetwork(b, 1)
		here, there := n.host("127.0.0.1"), n.host("127.0.0.2")
		listener := there.listen(1)
		near, err := here.dial(t.Context(), listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		far, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		mend, mendLoss := here.to(there).worsen(conditions{cut: true}), here.to(there).worsen(conditions{loss: 0.5})
		for _, piece := range []string{"one", "two", "three"} {
			if _, err := near.Write([]byte(piece)); err != nil {
				t.Fatal(err)
			}
		}
		mendLoss() // the other fault stays
		got := make([]byte, len("onetwothree"))
		_ = far.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := far.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("over a link that is cut comes %q: %v", got, err)
		}
		mend()
		_ = far.SetReadDeadline(time.Time{})
		if _, err := io.ReadFull(far, got); err != nil || string(got) != "onetwothree" {
			t.Errorf("%q: %v", got, err)
		}
		there.forget()
		for range 2 {
			_, err = near.Write([]byte("four"))
			time.Sleep(time.Second)
		}
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("to a machine that was switched off: %v", err)
		}
		there.off.Store(true)
		if _, err := far.Write([]byte("five")); err == nil {
			t.Error("a machine without power sends")
		}
		if _, err := there.dial(t.Context(), here.listen(1).Addr().String()); err == nil {
			t.Error("a machine without power dials")
		}
	})
}
