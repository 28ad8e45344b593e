package rpc

import (
	"bytes"
	"testing"
	"time"

	"vertebra/cluster/shard/readtrace"
)

func FuzzReportedTimes(f *testing.F) {
	f.Add([]byte{}, uint32(0))
	f.Add([]byte{Timed}, uint32(1))
	f.Add([]byte{Timed, 200, 0, 0, 0, 9, 1}, uint32(1<<32-1))
	f.Add([]byte{Timed, 0, 0, 0, 9, 1}, uint32(70_000))
	f.Fuzz(func(t *testing.T, body []byte, micros uint32) {
		if rest, _, err := cutTimes(bytes.Clone(body), nil); err == nil && len(body) > 0 && len(rest) == 0 {
			t.Error("the status was cut off")
		}
		sent := readtrace.Breakdown{
			Local: readtrace.Times{readtrace.Unaccounted: time.Second, readtrace.Disk: time.Duration(micros) * 1000},
		}
		resp, _ := EncodeResponse(body, nil)
		trace, waited := readtrace.New(t.Context()), micros%2 == 0
		rest, times, err := cutTimes(appendTimes(bytes.Clone(resp), &sent, waited), trace)
		if err != nil || !bytes.Equal(rest, resp) || times != sent.Local || trace.Has(readtrace.Waited) != waited {
			t.Errorf("got %x, %v, %v", rest, times, err)
		}
	})
}

func TestReportDoesNotMakeAResponseTooLarge(t *testing.T) {
	resp, _ := EncodeResponse(make([]byte, MaxCallBytes-1), nil)
	if got := appendTimes(resp, &readtrace.Breakdown{}, true); len(got) != MaxCallBytes || Status(got[0]) != StatusOK {
		t.Errorf("%d bytes with the status %d", len(got), got[0])
	}
}
