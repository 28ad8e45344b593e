package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// Destinations gives access to folders and buckets. A node's backup.Service implements it.
type Destinations interface {
	// ClusterID returns the cluster's ID, which a restore changes.
	ClusterID(ctx context.Context) (string, error)
	// CheckShared returns the canonical form of a location, once every live node has read what this node wrote there.
	CheckShared(ctx context.Context, location string) (string, error)
	// OpenAudit returns the audit folder with the given ID at a location. Its objects do not use the node's keys.
	OpenAudit(location, id string) (objstore.Folder, error)
}

// Plan is the cluster's setting for moving old entries. The zero value moves nothing.
type Plan struct {
	// Current is the ID of the place to which volumes move, or empty if moving is off.
	Current string `json:"current,omitempty"`
	// After is the age at which entries move.
	After time.Duration `json:"after,omitempty"`
	// Places lists every place that may have objects of the chains.
	Places []Place `json:"places,omitempty"`
	// Suspended is set in responses if Current belongs to the cluster from which this one was restored.
	Suspended bool `json:"suspended,omitempty"`
}

// Place is a folder in an archive to which only one cluster ever writes.
type Place struct {
	ID       string `json:"id"`
	Location string `json:"location"`
	// Cluster is the ID of the cluster that writes to the place and deletes from it.
	Cluster string `json:"cluster"`
	// If set, Heir is the ID of a restored cluster that also deletes expired objects.
	Heir string `json:"heir,omitempty"`
}

func (p Plan) place(id string) (Place, bool) {
	i := slices.IndexFunc(p.Places, func(each Place) bool { return each.ID == id })
	if i < 0 {
		return Place{}, false
	}
	return p.Places[i], true
}

func planKey() record.Key {
	return record.Key{Subject: record.ControlPrefix + "audit/plan", Table: record.AuditChains}
}

const (
	// DefaultMoveAfter is the age at which entries move, unless the operator sets another.
	DefaultMoveAfter = 90 * 24 * time.Hour
	// markerName is the object that distinguishes a place from an empty mount point.
	markerName = "marker"
	// objectTimeout limits the reading of one object, including retries.
	objectTimeout = 5 * time.Second
	// objectsPerFolder limits the size of a directory.
	objectsPerFolder = 1 << 10
	// warningLife is how long the status shows a failure that is not repeated. It exceeds checkEvery.
	warningLife = 15 * time.Minute
)

func homeFolder(home record.Subject) string {
	return url.PathEscape(strings.ReplaceAll(string(home), "/", "-"))
}

// objectName returns the name of a volume's object. The link's hash keeps the histories of two copies of a cluster
// apart.
func objectName(home record.Subject, number uint64, link []byte) string {
	sum := sha256.Sum256(link)
	return fmt.Sprintf("%s/%08x/%016x-%x", homeFolder(home), number/objectsPerFolder, number, sum[:8])
}

// errNoDestinations means that the server runs without a node.
var errNoDestinations = errors.New("archive: this server cannot open an archive")

// archiveError marks a failure of a folder or bucket. Its text is for operators only.
type archiveError struct{ error }

// Objects is a node's access to the volumes that have moved. It also remembers recent failures for the status. It is
// safe for concurrent use.
type Objects struct {
	Destinations Destinations
	// If set, Speedup shortens the life of a warning, and the waits of a Keeper that uses these Objects.
	Speedup Speedup

	mu sync.Mutex
	// warnings is keyed by a location or a kind of work.
	warnings map[string]warning
}

type warning struct {
	severity placement.Severity
	text     string
	at       time.Time
}

// warn shows a problem in the status until it is cleared, or has not been repeated for warningLife. It reports whether
// the problem is new.
func (o *Objects) warn(about string, severity placement.Severity, text string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.warnings == nil {
		o.warnings = map[string]warning{}
	}
	_, known := o.warnings[about]
	o.warnings[about] = warning{severity, text, time.Now()}
	return !known
}

func (o *Objects) clear(about string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.warnings, about)
}

// Problems returns the problems to show in the cluster's status.
func (o *Objects) Problems() (problems []placement.Problem) {
	o.mu.Lock()
	defer o.mu.Unlock()
	life := o.Speedup.shorten(warningLife)
	maps.DeleteFunc(o.warnings, func(_ string, w warning) bool { return time.Since(w.at) > life })
	for _, w := range o.warnings {
		problem := placement.Problem{Severity: w.severity, Kind: placement.KindAuditArchive, Text: w.text}
		problems = append(problems, problem)
	}
	slices.SortFunc(problems, func(a, b placement.Problem) int { return cmp.Compare(a.Text, b.Text) })
	return slices.CompactFunc(problems, func(a, b placement.Problem) bool { return a.Text == b.Text })
}

// open returns a place's folder without accessing it.
func (o *Objects) open(p Place) (objstore.Folder, error) {
	if o == nil || o.Destinations == nil {
		return nil, errNoDestinations
	}
	return o.Destinations.OpenAudit(p.Location, p.ID)
}

// get reads one object of a place.
func (o *Objects) get(ctx context.Context, p Place, name string) ([]byte, error) {
	folder, err := o.open(p)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	return folder.Get(ctx, name)
}

// readPages reads the pages in one object of a place.
func (o *Objects) readPages(ctx context.Context, keys *audit.Keys, p Place, name string) (pages [][]byte, _ error) {
	object, err := o.get(ctx, p, name)
	if err == nil {
		_, pages, err = keys.OpenObject(object)
	}
	return pages, err
}

// isLost reports whether an error of readPages means that the object is missing or corrupt.
func isLost(err error) bool { return objstore.IsDamage(err) || errors.Is(err, audit.ErrCorrupt) }

// reach returns a place's folder if its marker can be read, and updates the status accordingly.
func (o *Objects) reach(ctx context.Context, p Place) (objstore.Folder, error) {
	folder, err := o.open(p)
	if err != nil {
		return folder, err
	}
	if _, err := o.get(ctx, p, markerName); err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) {
			o.warnUnreadable(p.ID, p, err)
		}
		return folder, errAway(p, err)
	}
	o.clear(p.ID)
	return folder, nil
}

func errAway(p Place, cause error) error {
	return archiveError{fmt.Errorf("the audit archive %s is unavailable: %w", p.Location, cause)}
}

func (o *Objects) warnUnreadable(about string, p Place, err error) {
	o.warn(about, placement.Risk,
		fmt.Sprintf("cannot read the audit archive %s, so queries for old audit entries fail: %v", p.Location, err))
}

// errUnavailable returns the error of a query that needs an object which cannot be read. Patients receive it too, so it
// leaves the cause to the status.
func errUnavailable() error {
	return fhir.GenericError(503, "transient", "Older entries of the audit log are in an archive that cannot be read "+
		"at present: try again later, or ask for a more recent time")
}

// PlanChange is an operator's request to change the Plan. The zero value changes nothing.
type PlanChange struct {
	// If set, Location is the folder or bucket to which entries move from now on.
	Location string `json:"location,omitempty"`
	// If set, After replaces Plan.After.
	After time.Duration `json:"after,omitempty"`
	// Off stops moving. Entries that have moved stay where they are.
	Off bool `json:"off,omitempty"`
	// Inherit makes this cluster delete the expired objects of the clusters from which it was restored.
	Inherit bool `json:"inherit,omitempty"`
}

func (c PlanChange) validate() error {
	reason := ""
	switch {
	case c.Off && c.Location != "":
		reason = "give either a location or off"
	case c.After != 0 && c.After < time.Hour:
		reason = "the age at which entries move must be at least 1h"
	default:
		return nil
	}
	return &service.BadOperationError{Reason: reason}
}

// ChangePlan applies a change and returns the plan.
func (a *Archive) ChangePlan(ctx context.Context, change PlanChange) (Plan, error) {
	plan, err := readJSON[Plan](ctx, a.Cluster, planKey())
	if err != nil || change == (PlanChange{}) && plan.Current == "" {
		return plan, err
	}
	if a.Objects == nil || a.Objects.Destinations == nil {
		return plan, errNoDestinations
	}
	id, err := a.Objects.Destinations.ClusterID(ctx)
	if err == nil && change != (PlanChange{}) {
		plan, err = a.changePlan(ctx, plan, change, id)
	}
	current, moving := plan.place(plan.Current)
	plan.Suspended = moving && current.Cluster != id
	return plan, err
}

func (a *Archive) changePlan(ctx context.Context, plan Plan, change PlanChange, id string) (Plan, error) {
	if err := change.validate(); err != nil {
		return plan, err
	}
	var there []Place
	if change.Location != "" {
		var err error
		if there, err = a.Objects.prepare(ctx, plan, change.Location, id); err != nil {
			return plan, &service.BadOperationError{Reason: err.Error()}
		}
	}
	err := backend.Update(ctx, a.Cluster, planKey().Subject, func(tx *txn.Tx) (err error) {
		if plan, _, _, err = backend.Read[Plan](tx, planKey()); err != nil {
			return err
		}
		for _, p := range there {
			plan.Places = append(slices.DeleteFunc(plan.Places, func(old Place) bool { return old.ID == p.ID }), p)
			if p.Cluster == id {
				plan.Current = p.ID
			}
		}
		for i, p := range plan.Places {
			if change.Inherit && p.Cluster != id {
				plan.Places[i].Heir = id
			}
		}
		if change.Off {
			plan.Current = ""
		}
		plan.After = cmp.Or(change.After, plan.After, DefaultMoveAfter)
		return putJSON(tx, planKey(), plan)
	})
	return plan, err
}

// prepare returns the plan's places that are at a location, to which an operator may have copied them. It creates one
// unless the cluster with the given ID already has one there.
func (o *Objects) prepare(ctx context.Context, plan Plan, location, id string) (there []Place, err error) {
	if location, err = o.Destinations.CheckShared(ctx, location); err != nil {
		return nil, err
	}
	for _, p := range plan.Places {
		p.Location = location
		if _, err := o.get(ctx, p, markerName); err == nil {
			there = append(there, p)
		} else if !errors.Is(err, objstore.ErrMissing) {
			return nil, err
		}
	}
	if slices.ContainsFunc(there, func(p Place) bool { return p.Cluster == id }) {
		return there, nil
	}
	fresh := Place{ID: id + "-" + strings.ToLower(rand.Text()[:8]), Location: location, Cluster: id}
	folder, err := o.open(fresh)
	if err != nil {
		return nil, err
	}
	return append(there, fresh), folder.Put(ctx, markerName, nil)
}
