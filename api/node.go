package api

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/api/adapter"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/backend"
	"vertebra/api/server/delivery"
	"vertebra/api/server/edge"
	"vertebra/api/server/tokens"
	"vertebra/cluster"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// Node joins the services to one node. A node runs timers and delivers events as soon as it leads, which is before it has an edge:
//
//	services := api.NewNode()
//	node, err := cluster.Start(ctx, services.Complete(config))
//	services.Started(node)
//	edge, err := services.Open(api.Config{Cluster: adapter.Node{Node: node}, ...})
//
// It is safe for concurrent use.
type Node struct {
	declared  edge.Services
	outbox    *delivery.Outbox
	followers followers
	edge      atomic.Pointer[Edge]
	// auditObjects reads and writes the audit archive. keeper seals and moves audit entries; it is set before edge.
	auditObjects archive.Objects
	keeper       *archive.Keeper
	// advice holds the latest notes of the services. It is nil until Advise has run.
	advice atomic.Pointer[[]placement.Problem]
}

// NewNode returns the services of a node that has not started.
func NewNode() *Node { return NewNodeWith(Declared()) }

// NewNodeWith is like NewNode, for the given services instead of those of [Declared].
func NewNodeWith(all edge.Services) *Node {
	return &Node{declared: all, outbox: newOutbox(all), followers: newFollowers(all)}
}

// ConfigureSearch adds the services' search definitions to a configuration. That is enough for a node that serves no clients and
// runs no timers.
func (n *Node) ConfigureSearch(c cluster.Config) cluster.Config {
	for _, s := range n.declared {
		c.Queries, c.Profiles = mergeMaps(c.Queries, s.Storage.Queries), mergeMaps(c.Profiles, s.Storage.Profiles)
		if s.Storage.RecallIndex.Profile != nil {
			c.RecallIndex = cluster.RecallIndexing(s.Storage.RecallIndex)
		}
	}
	return c
}

// Configure adds the services' search definitions, timers, tasks, backfills, mirrors and event delivery to c.
func (n *Node) Configure(c cluster.Config) cluster.Config {
	c = n.ConfigureSearch(c)
	n.outbox.SetLog(c.Logger)
	n.outbox.IsCopy = func() bool { return n.Opened() && n.edge.Load().Deliverer.Cluster.IsCopy() }
	c.Outbox, c.Follow, c.TaskKind = n.outbox.Rules(), n.outbox.Followers(), n.outbox.Kind
	n.followers.addTo(c.Follow)
	c.Timers = mergeMaps(c.Timers, tokens.Timers(), archive.Timers(adapter.Postpone))
	tasks := map[record.Table]func(*Edge) jobapi.TimerTask{
		record.Hooks:        func(e *Edge) jobapi.TimerTask { return e.Deliverer.Task },
		record.AuditIndexes: func(e *Edge) jobapi.TimerTask { return e.Indexer.Due },
		record.AuditChains:  func(*Edge) jobapi.TimerTask { return n.keeper.Due },
	}
	c.TaskWork = mergeMaps(c.TaskWork, map[record.Table]background.Kind{
		record.AuditIndexes: background.AuditIndex, record.AuditChains: background.AuditIndex,
	})
	others := c.Notices
	c.Notices = func() []placement.Problem {
		problems := n.auditObjects.Problems()
		if n.Opened() {
			problems = append(problems, n.keeper.Problems()...)
		}
		if advice := n.advice.Load(); advice != nil {
			problems = append(problems, *advice...)
		}
		if others == nil {
			return problems
		}
		return slices.Concat(others(), problems)
	}
	for i, s := range n.declared {
		c.Documents = mergeMaps(c.Documents, s.Storage.Documents)
		for table, timer := range s.Hooks.Timers {
			c.Timers[table] = timer.Rule
		}
		for table := range s.Hooks.Tasks {
			tasks[table] = func(e *Edge) jobapi.TimerTask { return clusterTask(e.services[i].Hooks.Tasks[table]) }
			c.TaskWork[table] = background.Task
		}
		maps.Copy(c.TaskWork, s.Hooks.TaskWork)
		for _, q := range s.Hooks.Queues {
			c.Queues = append(c.Queues, cluster.Queue(q))
		}
		for _, b := range s.Storage.Backfills {
			c.Backfills = append(c.Backfills, cluster.Backfill{Name: b.Name, Since: b.Since, Table: b.Table, TxnFor: func(rec record.Record) (base.BatchTxn, bool) {
				subject, rule := b.Update(rec)
				return base.BatchTxn{Subject: subject, Rule: txn.Rule(subject, rule)}, rule != nil
			}})
		}
	}
	c.Backfills = append(c.Backfills, cluster.CompressionBackfill())
	c.Tasks = mergeMaps(c.Tasks)
	for table, of := range tasks {
		c.Tasks[table] = func(r record.Reader, key record.Key, now time.Time) (jobapi.Job, error) {
			if e := n.edge.Load(); e != nil {
				return of(e)(r, key, now)
			}
			return nil, jobapi.ErrLater // the replicas start before Open
		}
	}
	return c
}

// SpeedUpAudit makes the node seal and move audit entries sooner, for a simulation. It must precede Configure.
func (n *Node) SpeedUpAudit(by archive.Speedup) { n.auditObjects.Speedup = by }

// Outbox returns the outbox, which turns the services' events into deliveries.
func (n *Node) Outbox() *delivery.Outbox { return n.outbox }

// Started tells the services which node they run on.
func (n *Node) Started(node *cluster.Node) {
	n.auditObjects.Destinations = node.Backups().Destinations()
}

// NewShipper returns the shipper of the node's audit log. The caller sets its retention. It must follow Started.
func (n *Node) NewShipper(c backend.Cluster, log *audit.Log, logger *slog.Logger) *archive.Shipper {
	return &archive.Shipper{
		Cluster: c, Log: log, Logger: logger, Objects: &n.auditObjects, Speedup: n.auditObjects.Speedup,
	}
}

// Open creates the node's Edge. Tasks can run from then on.
func (n *Node) Open(c Config) (*Edge, error) {
	c.followers, c.withheld = n.followers, n.outbox.Withheld
	e, err := New(c)
	if err == nil {
		log, _ := c.Audit.(*audit.Log)
		e.accesses.Objects = &n.auditObjects
		e.Indexer.Speedup = n.auditObjects.Speedup
		n.keeper = archive.NewKeeper(c.Cluster, &n.auditObjects, log.Retention, e.config.Log)
		n.edge.Store(e)
	}
	return e, err
}

// Opened reports whether Open has succeeded.
func (n *Node) Opened() bool { return n.edge.Load() != nil }

// SetBaseURL sets the base URL of links in events, such as https://spine.example. Until then the links are paths.
func (n *Node) SetBaseURL(url string) { n.outbox.SetBaseURL(url) }

// Checks returns the services' consistency checks for stored records.
func Checks() (all cluster.RecordChecks) {
	for _, s := range Declared() {
		all = mergeMaps(all, s.Storage.Checks)
	}
	return all
}

// Seeders returns the services' Seed hooks, which store only what every node of a cluster supports. If c is nil, they
// store everything.
func Seeders(c edge.Cluster) (all []service.Seeder) {
	for _, s := range services(&Edge{Edge: &edge.Edge{}, config: Config{Cluster: c}}) {
		if s.Hooks.Seed != nil {
			all = append(all, s.Hooks.Seed)
		}
	}
	return all
}

// mergeMaps returns a new map with the entries of all.
func mergeMaps[K comparable, V any](all ...map[K]V) map[K]V {
	joined := map[K]V{}
	for _, m := range all {
		maps.Copy(joined, m)
	}
	return joined
}

// clusterTask adapts a task to the cluster. A panic counts as a failed timer run, and is retried.
func clusterTask(task service.Task) jobapi.TimerTask {
	return func(r record.Reader, key record.Key, now time.Time) (jobapi.Job, error) {
		job, err := task(r, key, now)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) jobapi.TimerFunc {
			var done service.Timer
			if err := service.RecoverPanic(func() error { done = job(ctx); return nil }); err != nil {
				return func(record.Reader, record.Key, time.Time) (record.Mutation, error) { return record.Mutation{}, err }
			}
			return done.Rule
		}, nil
	}
}
