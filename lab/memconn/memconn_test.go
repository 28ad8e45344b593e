package memconn

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheCurrentDeadlineEndsARead(t *testing.T) {
	for name, tc := range map[string]struct {
		timeout, takes time.Duration
		want           error
	}{
		"no deadline":     {0, time.Minute, nil},
		"after the data":  {time.Hour, time.Minute, nil},
		"before the data": {time.Second, time.Second, os.ErrDeadlineExceeded},
		"in the past":     {-time.Second, 0, os.ErrDeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				listener, start := Listen(16), time.Now()
				go func() {
					peer, _ := listener.Accept()
					time.AfterFunc(time.Minute, func() { _, _ = peer.Write([]byte{1}) })
				}()
				c, err := listener.Dial(t.Context(), "", "")
				if err != nil {
					t.Fatal(err)
				}
				if tc.timeout != 0 {
					_ = c.SetDeadline(start.Add(tc.timeout))
				}
				// This has the same effect as the late timer of an earlier deadline.
				_ = c.(*conn).Conn.SetReadDeadline(start)
				synctest.Wait()
				_, err = c.Read(make([]byte, 1))
				if !errors.Is(err, tc.want) || time.Since(start) != tc.takes {
					t.Errorf("got %v after %v, want %v after %v", err, time.Since(start), tc.want, tc.takes)
				}
			})
		})
	}
}
