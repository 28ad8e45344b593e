package placement

import (
	"fmt"
	"slices"
	"strings"
)

// AddFailedDials records, for each of s.Nodes, the peers to which a new connection fails although the old one works. One
// direction is only a note, because either end may dial. If both fail, the next interruption cuts the link.
func (s *Status) AddFailedDials(failed [][]Server) {
	for i, peers := range failed {
		for _, peer := range peers {
			s.Nodes[i].CannotDial = append(s.Nodes[i].CannotDial, peer.Node)
		}
		slices.Sort(s.Nodes[i].CannotDial)
	}
	for _, n := range s.Nodes {
		if len(n.CannotDial) == 0 {
			continue
		}
		problem := Problem{Severity: Note, Node: n.ID, Text: fmt.Sprintf(
			"%s (%s) cannot open new connections to %s, so they may not reconnect: check firewalls, name servers and certificates",
			n.ID, orDash(n.DataCentre), strings.Join(n.CannotDial, " and "))}
		if slices.ContainsFunc(n.CannotDial, func(peer string) bool { return s.cannotDial(peer, n.ID) }) {
			problem.Severity, problem.Kind = Risk, KindLinkCut
		}
		s.AddProblems(problem)
	}
}

// cannotDial reports whether new connections from one node to another fail.
func (s Status) cannotDial(from, to string) bool {
	n, _ := s.Node(from)
	return slices.Contains(n.CannotDial, to)
}
