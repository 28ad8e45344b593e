package transport

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/wan"
)

func TestContactOutlastsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemoryNetwork()
		network := wide(net, wan.Conditions{Delay: 10 * time.Millisecond})
		a := echo(t, net, "a", nil)
		echo(t, net, "b", nil)
		<-time.After(time.Second)
		if c := a.Contact("b@1"); c.Known || c.Silence != time.Second {
			t.Errorf("before the first connection: %+v; want silence only since the start", c)
		}
		await(t, "a call", func() bool { _, err := a.Call(t.Context(), "b@1", 1, nil); return err == nil })
		if c := a.Contact("b@1"); !c.Known || c.Silence != 0 || c.Broken != 0 || c.RoundTrip < 20*time.Millisecond {
			t.Errorf("after a call: %+v", c)
		}
		network.Partition(wan.Drop, []string{"a"}, []string{"b"})
		<-time.After(5 * time.Second)
		if c := a.Contact("b@1"); c.Silence < 4900*time.Millisecond || c.Silence > 5*time.Second || c.RoundTrip == 0 {
			t.Errorf("after five seconds of silence: %+v", c)
		}
	})
}

func TestContactReportsABrokenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemoryNetwork()
		a, b := echo(t, net, "a", nil), echo(t, net, "b", nil)
		await(t, "a call", func() bool { _, err := a.Call(t.Context(), "b@1", 1, nil); return err == nil })
		b.currentSession("a@1").close(ErrPeerLost)
		<-time.After(time.Second)
		if c := a.Contact("b@1"); c.Broken != time.Second {
			t.Errorf("a second after the connection closed: %+v", c)
		}
		await(t, "a call", func() bool { _, err := a.Call(t.Context(), "b@1", 1, nil); return err == nil })
		if c := a.Contact("b@1"); c.Broken != 0 {
			t.Errorf("after reconnecting: %+v", c)
		}
	})
}

func TestAbandonReleasesCalls(t *testing.T) {
	const abandonAfter = 100 * time.Millisecond
	for name, test := range map[string]struct {
		connected, elsewhere, released bool
		want                           error
	}{
		"with an alternative":    {true, true, true, ErrPeerLost},
		"without an alternative": {true, false, false, ErrPeerLost},
		"while dialling":         {false, false, true, ErrPeerDown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMemoryNetwork()
				network := wide(net, wan.Conditions{Delay: time.Millisecond})
				a := echo(t, net, "a", nil)
				echo(t, net, "b", nil)
				if test.connected {
					await(t, "a call", func() bool { _, err := a.Call(t.Context(), "b@1", 1, nil); return err == nil })
				}
				network.Partition(wan.Drop, []string{"a"}, []string{"b"})
				start := time.Now()
				time.AfterFunc(abandonAfter, func() { a.Abandon("b@1") })
				_, err := a.CallWithFailover(t.Context(), "b@1", 1, nil, func() bool { return test.elsewhere })
				if took := time.Since(start); !errors.Is(err, test.want) || took == abandonAfter != test.released {
					t.Errorf("it took %v: %v", took, err)
				}
			})
		})
	}
}
