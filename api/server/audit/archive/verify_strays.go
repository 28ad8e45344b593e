package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// The checks in this file look for objects and blocks to which no chain refers.

// decodeOrZero decodes a JSON record, and treats a corrupt one like a missing one.
func decodeOrZero[T any](body []byte) (value T) {
	if json.Unmarshal(body, &value) != nil {
		return *new(T)
	}
	return value
}

// eachPlace calls check for every place that can be read. An unreadable place is only noted, because checkChain has
// failed already if the period needs it.
func (c *verifier) eachPlace(ctx context.Context, check func(p Place, f objstore.Folder, own bool) error) error {
	plan, err := readJSON[Plan](ctx, c.Cluster, planKey())
	if err != nil || len(plan.Places) == 0 {
		return err
	}
	id, err := c.Objects.Destinations.ClusterID(ctx)
	if err != nil {
		return err
	}
	for _, p := range plan.Places {
		folder, err := c.Objects.reach(ctx, p)
		if err != nil && c.home == "" {
			c.Notes = append(c.Notes, fmt.Sprintf("%v; it was not searched for inserted objects", err))
		}
		if err != nil {
			continue
		}
		if err := check(p, folder, p.Cluster == id); err != nil {
			return err
		}
	}
	return nil
}

// list returns the children of a folder, without the drafts of unfinished writes.
func list(ctx context.Context, folder objstore.Folder, name string) ([]objstore.Item, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	items, err := folder.List(ctx, name)
	if err != nil {
		return nil, archiveError{fmt.Errorf("cannot list the audit archive: %w", err)}
	}
	return slices.DeleteFunc(items, func(i objstore.Item) bool { return strings.HasPrefix(i.Name, ".") }), nil
}

// checkListings checks that each of the home's objects belongs to a link. That also reveals a chain that has lost its
// end together with its anchor.
func (c *verifier) checkListings(ctx context.Context) error {
	return c.eachPlace(ctx, func(p Place, folder objstore.Folder, own bool) error {
		groups, err := list(ctx, folder, homeFolder(c.home))
		if err != nil {
			return err
		}
		others := 0
		for _, group := range groups {
			name := path.Join(homeFolder(c.home), group.Name)
			names := []string{name}
			if group.Folder {
				items, err := list(ctx, folder, name)
				if err != nil {
					return err
				}
				names = names[:0]
				for _, item := range items {
					names = append(names, path.Join(name, item.Name))
				}
			}
			n, err := c.checkNames(ctx, p, own, names)
			if err != nil {
				return err
			}
			others += n
		}
		if others > 0 {
			c.Notes = append(c.Notes, fmt.Sprintf("%d objects in %s are left to cluster %s, from which this one was restored",
				others, p.Location, p.Cluster))
		}
		return nil
	})
}

// checkNames checks the names of some objects, and counts those that only the place's own cluster may still need.
func (c *verifier) checkNames(ctx context.Context, p Place, own bool, names []string) (others int, err error) {
	err = backend.WithView(ctx, c.Cluster, c.home, base.Freshness{}, func(v backend.View) error {
		for _, name := range names {
			digits, _, _ := strings.Cut(path.Base(name), "-")
			number, valid := linkNumber(digits)
			link, found, err := v.Get(linkKey(c.home, number))
			if err != nil {
				return err
			}
			state, _ := stateOf(link) // checkChain reports a corrupt state
			known := found && name == objectName(c.home, number, link.Body)
			switch {
			case !own && (known && state.Expiry != 0 || !known && valid && number > c.lastIn[p.ID]):
				others++
			case !known:
				c.found("the object %s in %s is not in the chain: it was inserted, or its link was removed", name, p.Location)
			}
		}
		return nil
	})
	return others, err
}

// checkStrays looks for blocks and objects outside all homes. An export would include such blocks.
func (c *verifier) checkStrays(ctx context.Context) error {
	var homes []record.Subject
	// isKnown reads the list of homes again after a miss, because a home is listed before it is used.
	isKnown := func(is func(record.Subject) bool) (known bool, err error) {
		if !slices.ContainsFunc(homes, is) {
			homes, err = c.allHomes(ctx)
		}
		return slices.ContainsFunc(homes, is), err
	}
	now := c.Cluster.Now()
	from, to := now.AddDate(-100, 0, 0), now.AddDate(100, 0, 0)
	if c.from > from.Unix() {
		from = time.Unix(c.from, 0)
	}
	if c.to < to.Unix() {
		_, to = (&audit.Query{To: time.Unix(c.to, 0)}).BlockTimeRange()
	}
	search := func(from, to time.Time) ([]audit.FoundBlock, error) {
		return c.storedWithin(ctx, "", &audit.Query{}, from, to)
	}
	err := c.searchRange(from, to, search, func(blocks []audit.FoundBlock) error {
		for _, b := range blocks {
			known, err := isKnown(func(home record.Subject) bool { return home == b.Key.Subject })
			if err != nil || len(c.Findings) == maxFindings {
				return err
			}
			if !known { // its subject could be an NHS number
				c.found("a block that ends at %s was inserted outside all homes", formatTime(b.Time))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.eachPlace(ctx, func(p Place, folder objstore.Folder, own bool) error {
		items, err := list(ctx, folder, "")
		for _, item := range items {
			known, err := isKnown(func(home record.Subject) bool { return homeFolder(home) == item.Name })
			if err != nil {
				return err
			}
			if own && !known && item.Name != markerName {
				c.found("%s was inserted in %s", item.Name, p.Location)
			}
		}
		return err
	})
}
