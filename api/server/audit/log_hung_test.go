package audit

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestNoAppendWaitsForEverForTheDisk(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *Log, *heldFS){
		"entry":    func(*testing.T, *Log, *heldFS) {},
		"rotation": func(t *testing.T, l *Log, _ *heldFS) { appendAll(t, l, 0, 50) },
		"recovery": func(t *testing.T, l *Log, fs *heldFS) {
			fs.setFault(func(string, int) (int, error) { return 0, errDisk })
			if l.Append(anAccess(1)) == nil {
				t.Fatal("the append did not fail")
			}
			fs.setFault(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := &heldFS{memoryFS: newMemoryFS()}
				o := testOptions(fs)
				o.SegmentBytes = 5 << 10
				l := openLog(t, o)
				if err := l.Sync(); err != nil { // so that no checkpoint precedes the rotation
					t.Fatal(err)
				}
				prepare(t, l, fs)
				synctest.Wait()
				l.mu.Lock()
				fs.writes = make(chan struct{})
				l.mu.Unlock()
				time.Sleep(retryAfter)
				result := make(chan error, 1)
				go func() { result <- l.Append(anAccess(1)) }()
				time.Sleep(blockedAfter)
				if !l.Blocked() {
					t.Error("the log does not report that it is blocked")
				}
				time.Sleep(stalledAfter)
				if len(result) == 0 || !errors.Is(<-result, ErrUnwritable) {
					t.Error("the append has not failed")
				}
				close(fs.writes)
				synctest.Wait()
				appendAll(t, l, 0, 1)
				if err := l.Close(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
