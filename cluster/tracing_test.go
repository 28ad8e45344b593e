package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage"
	"vertebra/storage/record"
)

// tracedNodes is a cluster whose nodes record their spans.
type tracedNodes struct {
	nodes []*cluster.Node
	spans map[string]*tracetest.InMemoryExporter // by node
}

func startTraced(t *testing.T, count int, change func(*cluster.Config)) *tracedNodes {
	t.Helper()
	c := &tracedNodes{spans: map[string]*tracetest.InMemoryExporter{}}
	for i := range count {
		c.spans[fmt.Sprint("n", i+1)] = tracetest.NewInMemoryExporter()
	}
	c.nodes = StartCluster(t, count, change, func(config *cluster.Config) {
		config.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSyncer(c.spans[config.NodeID])).Tracer("test")
	})
	return c
}

// client returns a context with a client span in the given trace.
func client(ctx context.Context, id byte, flags trace.TraceFlags) context.Context {
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{id}, SpanID: trace.SpanID{0xc1}, TraceFlags: flags,
	}))
}

// recordedSpan is a recorded span and its node.
type recordedSpan struct {
	node string
	tracetest.SpanStub
}

// of drains the recorded spans and returns those of one trace. Spans of a hedged request may arrive later.
func (c *tracedNodes) of(id byte) []recordedSpan {
	return slices.DeleteFunc(c.taken(), func(s recordedSpan) bool { return s.SpanContext.TraceID() != trace.TraceID{id} })
}

// taken drains the recorded spans and returns them in start order.
func (c *tracedNodes) taken() (all []recordedSpan) {
	for node, spans := range c.spans {
		for _, s := range spans.GetSpans() {
			all = append(all, recordedSpan{node, s})
		}
		spans.Reset()
	}
	slices.SortFunc(all, func(a, b recordedSpan) int { return a.StartTime.Compare(b.StartTime) })
	return all
}

// attribute returns the value of a span attribute.
func (s recordedSpan) attribute(key string) string {
	for _, a := range s.Attributes {
		if string(a.Key) == key {
			return a.Value.String()
		}
	}
	return ""
}

// tree formats the descendants of the client span as an indented tree, with their nodes and peer requests.
func tree(t *testing.T, all []recordedSpan) string {
	t.Helper()
	var text strings.Builder
	shown := 0
	var show func(parent trace.SpanID, indent string)
	show = func(parent trace.SpanID, indent string) {
		for _, s := range all {
			if s.Parent.SpanID() != parent {
				continue
			}
			shown++
			line := []string{indent + s.node, strings.TrimPrefix(s.Name, "cluster/")}
			for _, key := range []string{"vertebra.call", "vertebra.peer.data_centre", "error.type"} {
				if output := s.attribute(key); output != "" {
					line = append(line, output)
				}
			}
			fmt.Fprintln(&text, strings.Join(line, " "))
			show(s.SpanContext.SpanID(), indent+"  ")
		}
	}
	show(trace.SpanID{0xc1}, "")
	for _, s := range all {
		if s.SpanContext.TraceID() != all[0].SpanContext.TraceID() {
			t.Errorf("%s of %s is of another trace", s.Name, s.node)
		}
	}
	if shown != len(all) {
		t.Errorf("%d of %d spans hang together", shown, len(all))
	}
	return text.String()
}

// secret is a subject that must not appear in any span.
const secret = "secretsubject"

// place returns a subject with its shard's leader, a follower, and a node without a replica. The leader stays put,
// because the planner sees most writes coming from it.
func (c *tracedNodes) place(t *testing.T) (subject record.Subject, leader, holder, outside *cluster.Node) {
	t.Helper()
	Until(t, "a leader that is to stay, beside a holder and a node without the shard", func() bool {
		subject, leader, holder, outside = c.roles()
		if leader == nil {
			return false
		}
		s := leader.Table().ShardOf(subject)
		s.Local().AsLeader.Origins.Count(leader.Config().DataCentre, 1000, leader.Config().Clock.Now())
		return leader.Control().Directory.Load().Placement.Leader(placement.ShardID(s.ID)) == leader.Config().NodeID
	})
	return subject, leader, holder, outside
}

// roles is one attempt of place. It returns nil nodes if no subject qualifies.
func (c *tracedNodes) roles() (subject record.Subject, leader, holder, outside *cluster.Node) {
	for i := range 1000 {
		subject = record.Subject(fmt.Sprint(secret, i))
		leader, holder, outside = nil, nil, nil
		for _, n := range c.nodes {
			switch s := n.Table().ShardOf(subject); {
			case s.Local() == nil:
				outside = n
			case s.Serving() == nil:
			case s.Local().Established():
				leader = n
			default:
				holder = n
			}
		}
		if leader != nil && holder != nil && outside != nil {
			return subject, leader, holder, outside
		}
	}
	return "", nil, nil, nil
}

// A request's trace includes the work done on other nodes.
func TestATraceGoesThroughTheCluster(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startTraced(t, 4, func(c *cluster.Config) { c.Shards, c.Voters = 4, 3 })
		Settle(t, c.nodes[0])
		subject, leader, holder, outside := c.place(t)
		Update(t, holder, subject, record.RequestID{}, Put(subject, "secretname", "leeds"))
		Until(t, "the holder writes and asks what all nodes know", func() bool { return holder.Control().Directory.Load().Version == versions.Newest })
		if err := look(t.Context(), holder, subject); err != nil { // catch up and connect to the leader
			t.Fatal(err)
		}
		if all := c.taken(); len(all) != 0 {
			t.Errorf("%d spans of what nobody traces, the first %s", len(all), all[0].Name)
		}
		ctx := client(t.Context(), 0xc1, trace.FlagsSampled)
		var all []recordedSpan
		// happens calls do and checks its trace. In want, L is the leader, H the follower, and O the node without a
		// replica.
		happens := func(what, want string, do func() error) {
			t.Helper()
			if err := do(); err != nil {
				t.Fatal(what, err)
			}
			var spans []recordedSpan
			Until(t, "the spans of "+what, func() bool { // a remote span may end after the response
				spans = append(spans, c.taken()...)
				return len(spans) >= strings.Count(want, "\n")
			})
			slices.SortFunc(spans, func(a, b recordedSpan) int { return a.StartTime.Compare(b.StartTime) })
			all = append(all, spans...)
			got := tree(t, spans)
			for role, n := range map[string]*cluster.Node{"L": leader, "H": holder, "O": outside} {
				got = strings.ReplaceAll(got, "dc-"+n.Config().NodeID, role)
				got = strings.ReplaceAll(got, n.Config().NodeID+" ", role+" ")
			}
			if got != want {
				t.Errorf("%s:\n%s\nwant:\n%s", what, got, want)
			}
		}
		happens("a decision at a follower", `H decide
  H queue
  H peer propose L
    L answer propose H
      L propose
`, func() error {
			_, err := holder.Update(ctx, subject, record.RequestID{}, Put(subject, "secretname", "york"))
			return err
		})
		happens("one that another gets before", `H decide
  H queue
  H peer propose L
    L answer propose H
      L propose
  H turn
    H peer turn L
      L answer turn H
        L queue
  H view
    H proof L
  H peer propose L
    L answer propose H
      L propose
`, func() error {
			first := true
			_, err := holder.Update(ctx, subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				m, err := Put(subject, "secretname", "hull")(v)
				if first {
					first = false
					Update(t, leader, subject, record.RequestID{}, Put(subject, "secretname", "bath"))
				}
				return m, err
			})
			return err
		})
		happens("a refusal where it is led", `L decide _OTHER
  L queue
  L proof
`, func() error {
			refused := errors.New("secretname is refused")
			_, err := leader.Update(ctx, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{}, refused
			})
			if !errors.Is(err, refused) {
				return err
			}
			return nil
		})
		happens("a read where it is led", "L view\n  L proof\n", func() error { return look(ctx, leader, subject) })
		all = append(all, c.readsOutside(t, outside, subject)...)
		for _, s := range all {
			if text := fmt.Sprintf("%+v", s); strings.Contains(text, "secret") {
				t.Errorf("a person is in a span: %s", text)
			}
			if s.Name == shard.SpanPropose && (s.attribute("vertebra.sync_ms") == "" || s.attribute("vertebra.quorum_ms") == "" || s.attribute("vertebra.shard") == "") {
				t.Errorf("a proposal does not say what it waited for: %v", s.Attributes)
			}
		}
		if err := look(client(t.Context(), 0xc2, 0), outside, subject); err != nil {
			t.Fatal(err)
		}
		if rest := c.of(0xc2); len(rest) != 0 {
			t.Errorf("%d spans of a trace that is not sampled", len(rest))
		}
	})
}

func look(ctx context.Context, n *cluster.Node, subject record.Subject) error {
	v, err := n.View(ctx, subject, base.Freshness{})
	if err == nil {
		v.Close()
	}
	return err
}

// readsOutside reads and searches on a node without a replica, and checks that some other node serves the requests.
func (c *tracedNodes) readsOutside(t *testing.T, at *cluster.Node, subject record.Subject) (all []recordedSpan) {
	t.Helper()
	id := byte(0xd0)
	for what, do := range map[string]func(context.Context) error{
		"view": func(ctx context.Context) error { return look(ctx, at, subject) },
		"search": func(ctx context.Context) error {
			q, err := ParseQuery(fmt.Appendf(nil, "5 %d secretname", FieldName))
			if err == nil {
				_, err = at.Search(ctx, q, base.Freshness{})
			}
			return err
		},
	} {
		id++
		if err := do(client(t.Context(), id, trace.FlagsSampled)); err != nil {
			t.Fatal(what, err)
		}
		var spans []recordedSpan
		Until(t, "the answer to "+what, func() bool {
			spans = append(spans, c.of(id)...)
			return slices.ContainsFunc(spans, func(s recordedSpan) bool { return s.Name == shard.SpanRPCServer }) && spansConnected(spans)
		})
		slices.SortFunc(spans, func(a, b recordedSpan) int { return a.StartTime.Compare(b.StartTime) })
		self := at.Config().NodeID
		if got := tree(t, spans); !strings.HasPrefix(got, self+" "+what+"\n") || !strings.Contains(got, "\n  "+self+" peer "+what+" ") || !strings.Contains(got, " answer "+what+" dc-"+self) {
			t.Errorf("%s outside:\n%s", what, got)
		}
		all = append(all, spans...)
	}
	return all
}

// spansConnected reports whether every span's parent is the client span or another of the spans.
func spansConnected(spans []recordedSpan) bool {
	for _, s := range spans {
		in := func(other recordedSpan) bool { return other.SpanContext.SpanID() == s.Parent.SpanID() }
		if s.Parent.SpanID() != (trace.SpanID{0xc1}) && !slices.ContainsFunc(spans, in) {
			return false
		}
	}
	return true
}

// A snapshot transfer has its own trace.
func TestASnapshotIsTraced(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startTraced(t, 2, func(c *cluster.Config) { c.Shards = 1 })
		Update(t, c.nodes[0], secret, record.RequestID{}, Put(secret, "secretname", "leeds"))
		var follower *shard.Replica
		for _, n := range c.nodes {
			if r := n.Table().ShardOf(secret).Serving(); r != nil && !r.Established() {
				follower = r
			}
		}
		if follower == nil {
			t.Fatal("both lead")
		}
		// Unlike in a real restore, raft may apply entries here. After a leader change, the follower is then ahead of
		// the snapshot and needs a newer one.
		err := storage.ErrOutOfOrder
		for errors.Is(err, storage.ErrOutOfOrder) {
			c.taken()
			err = follower.ReplaceState(follower.State.AppliedIndex())
		}
		if err != nil {
			t.Fatal(err)
		}
		all := c.taken()
		if len(all) != 1 || all[0].Name != cluster.SpanSnapshot || all[0].Parent.IsValid() || all[0].attribute("vertebra.bytes") == "" || all[0].attribute("vertebra.shard") != "1" {
			t.Errorf("spans %+v", all)
		}
	})
}

// Without a tracer, or outside of a sampled trace, a hop allocates nothing.
func TestTracingThatIsOffAllocatesNothing(t *testing.T) {
	tracer := sdktrace.NewTracerProvider().Tracer("test")
	for name, test := range map[string]struct {
		tracer trace.Tracer
		ctx    context.Context
	}{
		"no tracer":   {nil, client(t.Context(), 0xc1, trace.FlagsSampled)},
		"no trace":    {tracer, t.Context()},
		"not sampled": {tracer, client(t.Context(), 0xc1, 0)},
	} {
		s := &shard.Shard{Host: &shard.Host{Tracer: test.tracer}}
		made := testing.AllocsPerRun(100, func() {
			ctx, hop := s.StartSpan(test.ctx, shard.SpanPropose)
			hop.Stages(nil)
			hop.End(base.ErrStale)
			if ctx != test.ctx || hop.On() {
				t.Error(name, "makes a span")
			}
		})
		if made != 0 {
			t.Errorf("%s: %v allocations", name, made)
		}
	}
}
