package datacmd

import (
	"fmt"
	"slices"
	"strings"

	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/cli"
)

// parseNodes parses the values of --nodes, each of the form NAME=DC.
func parseNodes(values []string) (nodes []placement.Node, err error) {
	for _, value := range values {
		id, centre, _ := strings.Cut(strings.TrimSpace(value), "=")
		if !cli.ValidName(id) || !cli.ValidName(centre) {
			reason := fmt.Sprintf("%q is not a node's name and data centre, such as n1=leeds", value)
			return nil, &cli.SettingError{Name: "nodes", Reason: reason}
		}
		if slices.ContainsFunc(nodes, func(n placement.Node) bool { return n.ID == id }) {
			return nil, &cli.SettingError{Name: "nodes", Reason: "names " + id + " twice"}
		}
		nodes = append(nodes, placement.Node{ID: id, DataCentre: centre})
	}
	return nodes, nil
}

// checkNodes sets Nodes and DataCentre from --nodes. A list of one node is an ordinary restore onto that node.
func (r *restoreOptions) checkNodes() error {
	nodes, err := parseNodes(r.nodes)
	if err != nil || len(nodes) == 0 || r.NodeID == "" {
		return err
	}
	at := slices.IndexFunc(nodes, func(n placement.Node) bool { return n.ID == r.NodeID })
	if at < 0 {
		return &cli.SettingError{Name: "nodes", Reason: "must include this node, " + r.NodeID}
	}
	centre := nodes[at].DataCentre
	if r.DataCentre != "" && r.DataCentre != centre {
		reason := fmt.Sprintf("is %s, but --nodes puts %s in %s", r.DataCentre, r.NodeID, centre)
		return &cli.SettingError{Name: "dc", Reason: reason}
	}
	r.DataCentre = centre
	if len(nodes) > 1 {
		r.Nodes = nodes
	}
	return nil
}

// printShare prints this node's part of a restore onto several nodes.
func (r *restoreOptions) printShare(share recovery.Share) {
	fmt.Fprintf(r.Stdout, "%s holds %d of these shards: up to %s to read\n", r.NodeID, share.Shards, bytesText(share.Bytes))
	if share.Replicas > len(r.Nodes) {
		fmt.Fprintf(r.Stdout, "WARNING: the cluster keeps %d replicas, and --nodes has only %d nodes\n",
			share.Replicas, len(r.Nodes))
	}
}
