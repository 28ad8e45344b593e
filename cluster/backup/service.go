package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage/sealed"
)

// Service is a node's backup service. It is safe for concurrent use.
type Service struct {
	host      *shard.Host
	router    *requests.Router
	directory *control.Directory
	clusterID func(context.Context) (string, error)
	// clock is the machine's clock, which measures intervals.
	clock  shard.Clock
	config Config
	// pace is the time between cuts; all other intervals of a run are multiples of it.
	pace time.Duration

	cutter  *cutter
	source  *source
	owner   *archiveOwner
	metrics metrics
	// trial is held during a trial restore.
	trial sync.Mutex

	mu sync.Mutex
	// archives and runs are keyed by location. Only the leader of the control group has runs.
	archives map[string]*archive.Archive
	runs     map[string]*run
	// retryLogged is when a retry was last logged.
	retryLogged time.Time
}

// Config configures a Service.
type Config struct {
	// If set, Keys encrypt the objects.
	Keys *sealed.Keyring
	// Pace is the time between cuts; 0 means one second.
	Pace time.Duration
	// DataDir is the node's data directory, in which no archive may lie.
	DataDir string
	// TrialRestore restores one shard into a scratch store and discards it. It is not called concurrently.
	TrialRestore func(context.Context, archive.Contents, archive.ShardCut) error
	// If set, WrapStore wraps the store of each archive, below the retries.
	WrapStore func(location string, s archive.Store) archive.Store
}

// New returns the backup service of a node.
func New(node *control.Control, config Config) *Service {
	h := node.Host
	s := &Service{
		host:      h,
		router:    node.Router,
		directory: &node.Directory,
		clusterID: node.ClusterID,
		clock:     h.Clock.Base,
		config:    config,
		pace:      cmp.Or(config.Pace, time.Second),
		metrics:   newMetrics(),
		archives:  map[string]*archive.Archive{},
		runs:      map[string]*run{},
	}
	s.cutter = newCutter(s, s.directory.Version, &h.Clock, &h.Background, s.pace, s.metrics.holds.Observe)
	s.source = newSource(h, s.replicas, s.archiveAt, s.plan, s.metrics.written)
	s.owner = newArchiveOwner(s.router.Update, s.Cut, func() string { return nodeOf(h.Server) })
	return s
}

// Run keeps a run going for each archive in the plan, and records erasures and protections, while this node leads the
// control group. It returns when ctx is done.
func (s *Service) Run(ctx context.Context) {
	s.host.Background.Run(func() {
		for err := s.submitRecovered(ctx); err != nil && s.wait(ctx, s.pace); err = s.submitRecovered(ctx) {
			s.host.Log.Info("cannot apply the erasures of a recovery yet", "error", err)
		}
	})
	erasures := &recorder{service: s}
	for s.wait(ctx, s.pace) {
		var wanted []string
		if r := s.router.ShardByID(0).Local(); r != nil && r.Established() {
			p, err := s.plan()
			if err != nil {
				continue
			}
			if err := erasures.step(ctx, p); err != nil && ctx.Err() == nil {
				s.host.Log.Info("cannot update the backup destinations of erasures yet", "error", err)
			}
			if p.Schedule != nil {
				wanted = append(wanted, p.Schedule.Archive)
			}
			if p.Job != nil {
				wanted = append(wanted, p.Job.Archive)
			}
		}
		s.mu.Lock()
		for location, r := range s.runs {
			if !slices.Contains(wanted, location) {
				r.stop()
				delete(s.runs, location)
			}
		}
		for _, location := range wanted {
			if s.runs[location] == nil {
				r := &run{service: s, location: location}
				r.life, r.stop = context.WithCancel(ctx)
				s.runs[location] = r
				s.host.Background.Run(r.loop)
			}
		}
		s.mu.Unlock()
	}
}

// wait sleeps for d. It returns false if ctx is done by then.
func (s *Service) wait(ctx context.Context, d time.Duration) bool {
	return pacing.SleepOn(ctx, s.clock, d) && ctx.Err() == nil
}

// maxArchives limits the number of cached archives.
const maxArchives = 8

// archiveAt returns a cached archive, so that its connections are reused.
func (s *Service) archiveAt(location string) (*archive.Archive, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.archives[location]; a != nil {
		return a, nil
	}
	a, err := archive.Open(location, s.config.Keys)
	if err != nil {
		return nil, err
	}
	if s.config.WrapStore != nil {
		a = a.WithStore(func(store archive.Store) archive.Store { return s.config.WrapStore(location, store) })
	}
	a = a.WithRetryLog(func(err error) { s.noteRetry(location, err) })
	if len(s.archives) >= maxArchives {
		clear(s.archives)
	}
	s.archives[location] = a
	return a, nil
}

// noteRetry shows a failed request in the status while a step waits for it, and logs at most one a minute.
func (s *Service) noteRetry(location string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.runs[location]; r != nil {
		r.health.update(func(h *health) { h.progress.Problem = err.Error() })
	}
	if now := s.clock.Now(); now.Sub(s.retryLogged) >= time.Minute {
		s.retryLogged = now
		s.host.Log.Warn("archive request failed; will retry", "archive", location, "error", err)
	}
}

// place is this cluster's part of an archive.
type place struct {
	archive.Cluster
	archive  *archive.Archive
	location string
}

func (s *Service) open(ctx context.Context, location string) (at place, err error) {
	id, err := s.clusterID(ctx)
	if err != nil {
		return at, err
	}
	a, err := s.archiveAt(location)
	if err != nil {
		return at, err
	}
	return place{a.Cluster(id), a, location}, nil
}

// address returns the place's address for other nodes, which read the probe object before they write.
func (at place) address(probe string) address { return address{at.location, at.ID, probe} }

// members returns the nodes that have not been removed.
func (s *Service) members() []placement.Node {
	return slices.DeleteFunc(slices.Clone(s.directory.Load().Nodes), func(n placement.Node) bool { return n.State == placement.Removed })
}

// up returns the server names of the members that are believed to be alive.
func (s *Service) up() (servers []string) {
	for _, n := range s.members() {
		if server := n.Server(); server.String() == s.host.Server || s.host.Peers.Alive(server) {
			servers = append(servers, server.String())
		}
	}
	return servers
}

// probeAll writes a job's marker and makes every live node read it. This rejects a directory that is local to each
// node, and keys that differ between nodes. A node that does not respond is checked when it is asked to write.
func (s *Service) probeAll(ctx context.Context, at place, job string) error {
	if err := at.PutJob(ctx, job); err != nil {
		return fmt.Errorf("%s cannot write to the archive: %w", nodeOf(s.host.Server), err)
	}
	servers, probe := s.up(), at.address(at.JobName(job))
	errs := make([]error, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			resp, err := s.send(ctx, server, request{Probe: &probe})
			if err != nil && !errors.Is(err, errUnreachable) && !resp.Temporary {
				errs[i] = permanentError{err}
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// probeTimeout is shorter than the timeout of an operator's request.
const probeTimeout = 3 * time.Second
