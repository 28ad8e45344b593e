package cluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
)

// hastyClock makes Start report its reason for waiting immediately.
type hastyClock struct{ shard.SystemClock }

func (c hastyClock) After(d time.Duration) <-chan time.Time {
	if d == 5*time.Second { // the delay before the report
		d = time.Millisecond
	}
	return c.SystemClock.After(d)
}

// A node that cannot find its cluster reports why.
func TestStartReportsWaitReason(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		join   string
		expect int
		want   string
	}{
		{"127.0.0.1:1", 0, "no node answers at the gossip addresses to join: failed to join 127.0.0.1:1: dial tcp"},
		{"", 0, "no other node is known"},
		{"", 3, "3 nodes are needed to form the cluster; found n1"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		text := make(chan string, 1)
		config := NetworkConfig(t, t.TempDir(), "n1", func(c *cluster.Config) { c.Clock = hastyClock{} })
		config.Network.Expect = test.expect
		if test.join != "" {
			config.Network.Join = []string{test.join}
		}
		config.Network.OnWaiting = func(why string) {
			if strings.Contains(why, test.want) {
				select {
				case text <- why:
				default:
				}
				cancel()
			}
		}
		time.AfterFunc(time.Minute, cancel)
		if _, err := cluster.Start(ctx, config); err == nil {
			t.Error("started alone")
		}
		select {
		case <-text:
		default:
			t.Errorf("join %q, expect %d: nobody was told %q", test.join, test.expect, test.want)
		}
	}
}
