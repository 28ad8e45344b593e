package edge

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/server/apitest"
)

func TestLargeResponsesTakeTurnsAndCountUntilSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Cluster: &apitest.Cluster{}, CoreWait: func() time.Duration { return 0 }})
		free := e.responses.room.left()
		build := func(bytes int) (*Exchange, error) {
			x := exchangeOf(t.Context())
			ctx, cancel := context.WithTimeout(withExchange(t.Context(), x), time.Second)
			defer cancel()
			return x, e.reserve(ctx, bytes)
		}
		var building []*Exchange
		for range cap(e.builders) {
			x, err := build(largeResponseBytes)
			building = append(building, x)
			if err != nil {
				t.Fatal(err)
			}
		}
		if used := free - e.responses.room.left(); used != len(building)*responseCopies*largeResponseBytes {
			t.Errorf("%d responses count as %d bytes while they are built", len(building), used)
		}
		if _, err := build(largeResponseBytes - 1); err != nil {
			t.Errorf("a small response waits: %v", err)
		}
		if _, err := build(largeResponseBytes); !errors.Is(err, ErrTooManyCalls) {
			t.Errorf("one large response too many: error %v", err)
		}
		for _, x := range building {
			e.finishBuilding(x, 100)
		}
		if used := free - e.responses.room.left(); used != 100*len(building) || len(e.builders) != 0 {
			t.Errorf("%d bytes and %d builders remain after building", used, len(e.builders))
		}
		for _, x := range building {
			x.memory.end()
		}
		if left := e.responses.room.left(); left != free {
			t.Errorf("%d bytes remain after sending", free-left)
		}
	})
}
