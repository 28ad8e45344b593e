package placement

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// threeAndTwo is a cluster of three nodes with two data shards.
func threeAndTwo(t *testing.T) (Placement, []Node) {
	nodes := []Node{{ID: "a", Incarnation: "1", State: Active}, {ID: "b", Incarnation: "1", State: Active}, {ID: "c", Incarnation: "1", State: Active}}
	p, err := Initial(nodes, []Shard{{Low: 4096, High: 4096, Everywhere: true}, {ID: 1, High: 2047}, {ID: 2, Low: 2048, High: 4095}}, Settings{})
	if err != nil {
		t.Fatal(err)
	}
	return p, nodes
}

func TestSplitsAreObservedInAnyOrder(t *testing.T) {
	p, _ := threeAndTwo(t)
	if stored, err := EncodePlacement(p); err != nil || strings.Contains(string(stored), "split") {
		t.Errorf("a placement without splits has a member that older builds refuse: %s, %v", stored, err)
	}
	p, first, _ := p.WithSplit(1, "asked for", time.Time{})
	p, second, err := p.WithSplit(2, "asked for", time.Time{})
	if first.New != 3 || second.New != 4 || err != nil {
		t.Fatalf("the new shards are %d and %d: %v", first.New, second.New, err)
	}
	halves := []Shard{{ID: 2, Generation: 1, Low: 2048, High: 3071}, {ID: 4, Generation: 1, Low: 3072, High: 4095}}
	p, changed := p.ObserveSlots(halves)
	if born, _ := p.Shard(4); !changed || !born.Unobserved() || len(p.ReplicasOf(4)) != 3 || !reflect.DeepEqual(p.Splits, []Split{first}) {
		t.Errorf("after the second split: %+v", p)
	}
	if _, changed := p.ObserveSlots(halves); changed {
		t.Error("a split is observed twice")
	}
	if _, third, _ := p.WithSplit(4, "asked for", time.Time{}); third.New != 5 || third.Generation != 1 {
		t.Errorf("the next split is %+v", third)
	}
	stored, _ := EncodePlacement(p)
	if again, err := DecodePlacement(stored); err != nil || !reflect.DeepEqual(again, p) {
		t.Errorf("it is stored as %+v, %v", again, err)
	}
}

func TestWhenASplitIsDue(t *testing.T) {
	p, nodes := threeAndTwo(t)
	under, _, _ := p.WithSplit(1, "asked for", time.Time{})
	for _, c := range []struct {
		what  string
		p     Placement
		nodes int
		group Group
		due   string
	}{
		{"a small shard", p, 3, Group{Shard: 2, Bytes: minSplitBytes - 1}, ""},
		{"a node with nothing to lead", p, 3, Group{Shard: 2, Bytes: minSplitBytes}, "3 nodes may lead, and there are 2 shards"},
		{"a shard for each node", p, 2, Group{Shard: 2, Bytes: largeBytes - 1}, ""},
		{"a large shard", p, 2, Group{Shard: 2, Bytes: largeBytes}, "it takes 4.0 GiB"},
		{"a size from before a split", p, 2, Group{Shard: 2, Bytes: largeBytes, Generation: 1}, ""},
		{"the control group", p, 2, Group{Bytes: largeBytes}, ""},
		{"another split under way", under, 2, Group{Shard: 2, Bytes: largeBytes}, ""},
	} {
		groups := []Group{c.group}
		text := strings.Contains(Describe(c.p, nodes[:c.nodes], groups, Settings{}, time.Time{}).Text(), "shard 2 is due to be split: "+c.due)
		next, begun := c.p.WithDueSplit(groups, nodes[:c.nodes], Settings{AutoSplit: true}, time.Time{})
		_, unasked := c.p.WithDueSplit(groups, nodes[:c.nodes], Settings{}, time.Time{})
		if _, planned := next.SplitOf(2); text != (c.due != "") || begun != text || planned != text || unasked {
			t.Errorf("%s: the status says so %t, it is begun %t, and without the setting %t", c.what, text, begun, unasked)
		}
	}
}

func withDataShards(n int) Placement {
	p := Placement{Shards: []Shard{{Low: 4096, High: 4096}}}
	for i := range uint16(n) {
		p.Shards = append(p.Shards, Shard{ID: ShardID(i + 1), Low: 4 * i, High: 4*i + 3})
	}
	return p
}

func TestNoSplitIsDueInTheCapacityPlan(t *testing.T) {
	plan, err := os.ReadFile("../../docs/operations/capacity.md")
	if err != nil {
		t.Fatal(err)
	}
	figure := func(pattern string) int {
		match := regexp.MustCompile(pattern).FindSubmatch(plan)
		if match == nil {
			t.Fatalf("the plan lacks %q", pattern)
		}
		n, _ := strconv.Atoi(string(match[1])) // only digits
		return n
	}
	shards, afterTenYears := figure(`The plan is [^.]*\s(\d+)\sshards`), figure(`data per shard .* (\d+) GB`)
	nodes := slices.Repeat([]Node{{State: Active}}, 9)
	for _, c := range []struct {
		shards, gigabytes int
		due               bool
	}{
		{shards, afterTenYears, false}, {shards, 2 * afterTenYears, false},
		{shards, 3 * afterTenYears, true}, {shards - 1, 5, true},
	} {
		p, groups := withDataShards(c.shards), []Group{{Shard: 1, Bytes: uint64(c.gigabytes) * 1e9}}
		_, reason := p.DueSplit(groups, nodes, Settings{})
		_, begun := p.WithDueSplit(groups, nodes, Settings{AutoSplit: true}, time.Time{})
		if (reason != "") != c.due || begun != c.due {
			t.Errorf("%+v: the advice is %q, and an automatic split begins: %t", c, reason, begun)
		}
	}
}

func TestSplitLimits(t *testing.T) {
	for _, c := range []struct {
		shards, pending int
		retired, want   ShardID // want is 0 if the split is rejected
	}{
		{2, 0, 1022, 1023}, {2, 0, 1023, 1024}, {2, 0, 32766, 32767}, {2, 0, 32767, 0}, {2, 1, 32766, 0},
		{1022, 0, 5000, 5001}, {1022, 1, 5000, 0}, {1023, 0, 0, 0},
	} {
		p := withDataShards(c.shards)
		p.Retired = c.retired
		if c.pending > 0 {
			p, _, _ = p.WithSplit(2, "", time.Time{})
		}
		_, split, err := p.WithSplit(1, "", time.Time{})
		if (err == nil) != (c.want > 0) || err == nil && split.New != c.want {
			t.Errorf("%+v: the new shard is %d: %v", c, split.New, err)
		}
		settings := Settings{AutoSplit: true}
		_, begun := p.WithDueSplit([]Group{{Shard: 1, Bytes: hugeBytes}}, nil, settings, time.Time{})
		if begun != (c.want > 0) {
			t.Errorf("%+v: automatic split %t", c, begun)
		}
	}
}
