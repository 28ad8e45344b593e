package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/lab/testenv"
)

type outcome struct {
	by   string
	list string
	err  error
}

// found bootstraps one node per number and returns each node's result.
func found(t *testing.T, n *network, expect int, numbers []int, within time.Duration) map[string]outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	outcomes := make(chan outcome, len(numbers))
	for _, number := range numbers {
		config := testConfig(n, number)
		config.Expect = expect
		g := startGossip(t, config)
		go func() {
			_ = g.Join(ctx, []string{nodeAddress(numbers[0])}) // the first joins itself
			founders, err := g.WaitForExpected(ctx, expect)
			var ids []string
			for _, m := range founders {
				ids = append(ids, m.ID)
			}
			outcomes <- outcome{config.Node.ID, strings.Join(ids, " "), err}
		}()
	}
	got := map[string]outcome{}
	for range numbers {
		o := <-outcomes
		got[o.by] = o
	}
	return got
}

func TestBootstrap(t *testing.T) {
	for _, expect := range []int{1, 3, 5} {
		bubble(t, func(t *testing.T) {
			numbers := []int{4, 2, 5, 1, 3}[:expect]
			var lists = map[string]bool{}
			for _, o := range found(t, newNetwork(t), expect, numbers, 5*time.Minute) {
				if o.err != nil {
					t.Errorf("%s: %v", o.by, o.err)
				}
				lists[o.list] = true
			}
			if len(lists) != 1 {
				t.Errorf("%d founders: lists %v", expect, lists)
			}
		})
	}
}

// Bootstrap succeeds over streams even if every packet is lost.
func TestBootstrapWithPacketLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		n.deaf = true
		for _, o := range found(t, n, 5, []int{1, 2, 3, 4, 5}, 20*time.Second) {
			if o.err != nil {
				t.Errorf("%s: %v", o.by, o.err)
			}
		}
	})
}

func TestBootstrapWaitsForAllNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, o := range found(t, newNetwork(t), 3, []int{1, 2}, testenv.Size(5*time.Minute, time.Hour)) {
			if !errors.Is(o.err, context.DeadlineExceeded) {
				t.Errorf("%s founded with %q: %v", o.by, o.list, o.err)
			}
		}
	})
}

// Nodes with different bootstrap settings keep waiting and log a warning.
func TestBootstrapWarnsOfDifferentSettings(t *testing.T) {
	for terms, warned := range map[string]bool{"6 shards": false, "8 shards": true} {
		bubble(t, func(t *testing.T) {
			n := newNetwork(t)
			var text bytes.Buffer
			first, second := testConfig(n, 1), testConfig(n, 2)
			first.Expect, first.BootstrapSettings, first.Logger = 2, "6 shards", slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelWarn}))
			second.Expect, second.BootstrapSettings = 2, terms
			g := startGossip(t, first)
			go func() { _, _ = joinAndFound(t, second, g) }()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := g.WaitForExpected(ctx, 2); (err != nil) != warned {
				t.Errorf("with %s: %v", terms, err)
			}
			if got := strings.Count(text.String(), "do not agree"); got != map[bool]int{true: 1}[warned] {
				t.Errorf("with %s it is said %d times: %s", terms, got, text.String())
			}
		})
	}
}

func TestExtraNodeDoesNotBootstrap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		lists := map[string]bool{}
		for _, o := range found(t, newNetwork(t), 3, []int{2, 3, 4, 1}, testenv.Size(5*time.Minute, time.Hour)) {
			if o.err == nil {
				lists[o.list] = true
			}
		}
		if len(lists) > 1 {
			t.Errorf("two foundings: %v", lists)
		}
	})
}

// Neither a later node with the same flags nor one that crashed after voting bootstraps a second cluster.
func TestNoBootstrapIfClusterExists(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		var nodes []*Gossip
		lists := make(chan string, 3)
		for number := 1; number <= 3; number++ {
			config := testConfig(n, number)
			config.Expect = 3
			g := startGossip(t, config)
			nodes = append(nodes, g)
			if err := g.Join(t.Context(), []string{nodes[0].Address()}); err != nil {
				t.Fatal(err)
			}
			go func() {
				founders, err := g.WaitForExpected(t.Context(), 3)
				lists <- fmt.Sprint(len(founders), err)
			}()
		}
		for range nodes {
			if got := <-lists; got != "3 <nil>" {
				t.Fatalf("founded: %s", got)
			}
		}
		nodes[0].SetCluster(0)
		nodes[1].SetCluster(0)
		later := testConfig(n, 9)
		later.Node.ID, later.Expect = "n0", 3
		if _, err := joinAndFound(t, later, nodes[0]); !errors.Is(err, ErrClusterExists) {
			t.Errorf("a later node: %v", err)
		}
		if err := nodes[2].Close(); err != nil {
			t.Fatal(err)
		}
		again := testConfig(n, 3)
		again.Expect = 3
		if founders, err := joinAndFound(t, again, nodes[0]); !errors.Is(err, ErrClusterExists) && len(founders) != 3 {
			t.Errorf("a founder that came back: %d founders, %v", len(founders), err)
		}
	})
}

func joinAndFound(t *testing.T, config Config, with *Gossip) ([]Member, error) {
	t.Helper()
	g := startGossip(t, config)
	if err := g.Join(t.Context(), []string{with.Address()}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	return g.WaitForExpected(ctx, config.Expect)
}

func TestBootstrapRequiresExpect(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := startGossip(t, testConfig(newNetwork(t), 1))
		if _, err := g.WaitForExpected(t.Context(), 1); !errors.Is(err, ErrNotBootstrapping) {
			t.Errorf("a node of a cluster founds another: %v", err)
		}
	})
}

// A node never changes its vote, so two overlapping lists cannot both become final.
func TestVoteNeverChanges(t *testing.T) {
	members := func(ids ...string) (list []Member) {
		for _, id := range ids {
			list = append(list, Member{Node: Node{ID: id, Incarnation: "a"}, Liveness: Alive})
		}
		return list
	}
	first, second := members("n2", "n3"), members("n1", "n2")
	all := func(seen uint64) map[string]bootstrapState {
		f := bootstrapState{expect: 2, seen: seen}
		return map[string]bootstrapState{"n1": f, "n2": f, "n3": f}
	}
	f := bootstrapState{expect: 2}.next(first, all(0), "", true)
	if f.vote != 0 || f.seen != digest(first, "") {
		t.Fatalf("voted before the others saw the list: %+v", f)
	}
	f = f.next(first, all(digest(first, "")), "", true)
	if f.vote != digest(first, "") {
		t.Fatalf("no vote: %+v", f)
	}
	f = f.next(second, all(digest(second, "")), "", true)
	if f.vote != digest(first, "") || f.seen != digest(second, "") {
		t.Errorf("the vote changed: %+v", f)
	}
}

// wiped restarts nodes with empty disks and only each other's addresses, and returns each bootstrap's error.
func wiped(t *testing.T, n *network, nodes []*Gossip, quietly bool, after time.Duration) []error {
	t.Helper()
	for i, g := range nodes {
		n.setCut(g.Address(), quietly)
		if err := g.Close(); err != nil {
			t.Fatal(err)
		}
		n.setCut(nodeAddress(i+1), false)
	}
	pass(after)
	errs := make([]error, len(nodes))
	var founding sync.WaitGroup
	for i := range nodes {
		config := testConfig(n, i+1)
		config.Node.Incarnation, config.Expect = "emptied", len(nodes)
		g := startGossip(t, config)
		founding.Go(func() {
			if errs[i] = g.Join(t.Context(), []string{nodeAddress(1), nodeAddress(2), nodeAddress(3)}[:len(nodes)]); errs[i] == nil {
				_, errs[i] = g.WaitForExpected(t.Context(), len(nodes))
			}
		})
	}
	founding.Wait()
	return errs
}

// Surviving members reach wiped nodes before these bootstrap a new cluster, whether they left gracefully or crashed.
func TestWipedNodesAreFound(t *testing.T) {
	for _, founders := range []int{1, 3} {
		for _, quietly := range []bool{true, false} {
			t.Run(fmt.Sprint(founders, " cut off ", quietly), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					n := newNetwork(t)
					var nodes []*Gossip
					for number := 1; number <= founders+2; number++ {
						g := startGossip(t, testConfig(n, number))
						if err := g.Join(t.Context(), []string{nodeAddress(1)}); err != nil {
							t.Fatal(err)
						}
						g.SetCluster(7)
						nodes = append(nodes, g)
					}
					pass(time.Minute)
					for i, err := range wiped(t, n, nodes[:founders], quietly, 5*time.Minute) {
						if !errors.Is(err, ErrClusterExists) {
							t.Errorf("founder %d: %v", i+1, err)
						}
					}
				})
			})
		}
	}
}

// Bootstrap waits a few seconds. It is suspended while a member contacts the node's previous incarnation, and for long
// enough afterwards for any release to reconnect.
func TestBootstrapDelay(t *testing.T) {
	for name, test := range map[string]struct{ claimed, least, most time.Duration }{
		"nobody calls": {0, listenFirst, listenFirst + 2*time.Second},
		"a node calls": {10 * time.Second, 30 * time.Second, 33 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				n := newNetwork(t)
				first, second := testConfig(n, 1), testConfig(n, 2)
				first.Expect, second.Expect = 2, 2
				g, began := startGossip(t, first), time.Now()
				go func() {
					for ; time.Since(began) <= test.claimed && test.claimed > 0; pass(time.Second) {
						g.SuspendBootstrap("n9")
					}
				}()
				other := make(chan error, 1)
				go func() {
					_, err := g.WaitForExpected(t.Context(), 2)
					other <- err
				}()
				if _, err := joinAndFound(t, second, g); err != nil {
					t.Error(err)
				}
				if err := <-other; err != nil {
					t.Error(err)
				}
				if took := time.Since(began); took < test.least || took > test.most {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}
