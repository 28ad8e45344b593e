package node

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/cli"
)

// canStopCall reports whether the nodes and data centres in the query can be stopped together. It rejects unknown names
// and parameters, because ignoring a misspelt one could turn a no into a yes.
func canStopCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil || len(query) == 0 {
		return nil, badCall("specify at least one node or dc")
	}
	for name, values := range query {
		if name != "node" && name != "dc" {
			return nil, badCall("the only parameters are node and dc")
		}
		if slices.ContainsFunc(values, func(v string) bool { return !cli.ValidName(v) }) {
			return nil, badCall("not the name of a node or data centre")
		}
	}
	s, err := o.Status(ctx)
	if err != nil {
		return nil, err
	}
	if len(s.Shards) == 0 { // the names cannot be checked yet
		return s.CanStop(query["node"]...), nil
	}
	nodes, err := namedNodes(s, query["node"], query["dc"])
	if err != nil {
		return nil, err
	}
	return s.CanStop(nodes...), nil
}

// namedNodes returns the given nodes and the members of the given data centres, sorted and without duplicates.
func namedNodes(s placement.Status, ids, centres []string) ([]string, error) {
	nodes := slices.Clone(ids)
	for _, id := range ids {
		if _, known := s.Node(id); !known {
			return nil, fmt.Errorf("%w: %s", base.ErrNoSuchNode, id)
		}
	}
	for _, centre := range centres {
		before := len(nodes)
		for _, n := range s.Members() {
			if n.DataCentre == centre {
				nodes = append(nodes, n.ID)
			}
		}
		if len(nodes) == before {
			return nil, fmt.Errorf("%w in data centre %s", base.ErrNoSuchNode, centre)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), nil
}
