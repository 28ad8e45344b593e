package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// Versions implements the rollback window.
//
// The cluster version is the lowest version that the nodes have registered. A node with Config.HoldVersion registers
// the current cluster version instead of its release's, so that older releases see a node like themselves and may
// replace it. It stores what it could register in a separate record, which older releases ignore.
//
// Finalise only stores a permission. Each node then raises its own registration, so the cluster version never exceeds
// what a running release supports, even if a node is rolled back at the same moment. A holding node that starts before
// all have done so withdraws the permission, which would otherwise outlive a rollback and end the next attempt's hold.
//
// Its state is in the control group, so it is immutable and safe for concurrent use.
type Versions struct {
	records   recordStore
	directory *Directory
	peers     livePeers
	clock     shard.Clock
	supports  int  // Config.Knows
	hold      bool // Config.HoldVersion
}

func newVersions(
	records recordStore,
	directory *Directory,
	peers livePeers,
	clock shard.Clock,
	supports int,
	hold bool,
) *Versions {
	return &Versions{
		records:   records,
		directory: directory,
		peers:     peers,
		clock:     clock,
		supports:  supports,
		hold:      hold,
	}
}

// livePeers is the part of [Connections] that knows which processes are running.
type livePeers interface {
	members() []membership.Member
	Alive(placement.Server) bool
}

// versionHold is the record of a node that has registered a lower version than its release supports.
type versionHold struct {
	Supports int `json:"supports"`
	// Started identifies the process, in Unix milliseconds. An older release that replaces it cannot delete the record.
	Started int64 `json:"started"`
}

const holdSubjects = record.ControlPrefix + "version-hold/"

func holdKey(node string) record.Key { return controlKey("version-hold/" + node) }
func isHoldKey(k record.Key) bool    { return strings.HasPrefix(string(k.Subject), holdSubjects) }

// finalisedKey is the key of the highest version that the operator has permitted.
func finalisedKey() record.Key { return controlKey("finalised-version") }

// applyHold updates the directory from a node's hold record.
func (d *Directory) applyHold(key record.Key, body []byte) error {
	var hold versionHold
	if err := json.Unmarshal(body, &hold); err != nil {
		return err
	}
	d.update(func(e *ClusterState) {
		holds := map[string]versionHold{}
		maps.Copy(holds, e.holds)
		holds[strings.TrimPrefix(string(key.Subject), holdSubjects)] = hold
		e.holds = holds
	})
	return nil
}

// register adds this node's version to m. It returns ErrTooOld if the release does not support the cluster version.
// starting is set until this process has registered once.
func (c *Versions) register(m *record.Mutation, v record.Reader, id string, starting bool) error {
	version := c.supports
	if c.hold {
		limit, err := c.heldAt(m, v, starting)
		if err != nil {
			return err
		}
		version = min(version, limit)
	}
	if err := c.changeVersion(m, v, id, version); err != nil {
		return err
	}
	if err := c.excludeSkippedReleases(m, v, id); err != nil {
		return err
	}
	if version == c.supports {
		return nil
	}
	return changeRecord(m, v, holdKey(id), func([]byte) ([]byte, error) {
		return json.Marshal(versionHold{Supports: c.supports, Started: startOf(c.peers.members(), id)})
	})
}

// heldAt returns the highest version that a holding node may register. It ignores nodes that have never registered, so
// that a new cluster starts at its release's version. For a starting node, it adds to m the withdrawal of a permission
// that has not taken effect.
func (c *Versions) heldAt(m *record.Mutation, v record.Reader, starting bool) (int, error) {
	lowest := c.supports
	for _, n := range c.directory.Load().Nodes {
		stored, found, err := v.Get(versionKey(n.ID))
		if err != nil {
			return 0, err
		}
		if found && n.State != placement.Removed {
			lowest = min(lowest, decodeVersion(stored.Body))
		}
	}
	lowest = max(lowest, versions.Oldest)
	finalised, _, err := v.Get(finalisedKey())
	if err != nil {
		return 0, err
	}
	permitted := decodeVersion(finalised.Body)
	if starting && min(permitted, c.supports) > lowest {
		return lowest, changeRecord(m, v, finalisedKey(), setVersion(lowest))
	}
	return max(lowest, permitted), nil
}

// raiseIsDue reports whether the operator has permitted a higher version than this node has registered.
func (c *Versions) raiseIsDue(id string) bool {
	e := c.directory.Load()
	return c.hold && e.NodeVersions[id] < min(e.finalised, c.supports)
}

// startOf returns the start time of a node's latest known process, or 0.
func startOf(members []membership.Member, id string) int64 {
	if i := slices.IndexFunc(members, func(m membership.Member) bool { return m.ID == id }); i >= 0 {
		return members[i].Started.UnixMilli()
	}
	return 0
}

// holders returns the version that each holding node supports, by node ID.
func (c *Versions) holders(e *ClusterState) map[string]int {
	supports, members := map[string]int{}, c.peers.members()
	for id, hold := range e.holds {
		n, known := e.Node(id)
		if known && n.State != placement.Removed && hold.Supports > e.NodeVersions[id] && hold.Started == startOf(members, id) {
			supports[id] = hold.Supports
		}
	}
	return supports
}

// problems returns a note if the cluster version is held.
func (c *Versions) problems() []placement.Problem {
	e := c.directory.Load()
	holders := c.holders(e)
	if len(holders) == 0 {
		return nil
	}
	if e.finalised > e.Version {
		return []placement.Problem{{Severity: placement.Note, Text: e.describeFinalising(e.finalised)}}
	}
	return []placement.Problem{{Severity: placement.Note, Text: fmt.Sprintf(
		"the cluster version is held at %d by %s, so the upgrade can be rolled back: new features start after vertebra cluster finalise",
		e.Version, strings.Join(slices.Sorted(maps.Keys(holders)), ", "))}}
}

// describeFinalising explains why the cluster version has not yet risen to the one that the operator has permitted.
func (e *ClusterState) describeFinalising(permitted int) string {
	return "the rollback window ends as soon as these nodes respond: " + e.nodesBefore(permitted) +
		"; if a node restarts first, the version stays held until you finalise again"
}

// Finalise ends the rollback window, and returns the cluster version once it has risen. It returns a [base.RefusedError]
// unless every node runs the newest of the cluster's releases. Repeating it has no further effect.
func (c *Versions) Finalise(ctx context.Context) (int, error) {
	if err := c.records.AwaitControl(ctx); err != nil {
		return 0, err
	}
	e := c.directory.Load()
	holders, target := c.holders(e), c.supports
	for _, supports := range holders {
		target = max(target, supports)
	}
	var behind []string
	for _, n := range e.Nodes {
		ready := e.NodeVersions[n.ID] >= target || holders[n.ID] >= target && c.peers.Alive(n.Server())
		if n.State != placement.Removed && !ready {
			behind = append(behind, n.ID)
		}
	}
	if len(behind) > 0 {
		return 0, refuse("every node must be running the new release: upgrade, start or remove %s first", strings.Join(behind, ", "))
	}
	err := c.records.repeatable().set(ctx, finalisedKey(), func(old []byte) ([]byte, error) {
		return setVersion(max(target, decodeVersion(old)))(old)
	})
	for err == nil && c.directory.Version() < target {
		if !pacing.SleepOn(ctx, c.clock, planSoon) {
			err = errors.Join(ctx.Err(), errors.New(c.directory.Load().describeFinalising(target)))
		}
	}
	return target, err
}
